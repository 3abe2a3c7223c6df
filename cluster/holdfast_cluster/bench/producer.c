// Speed of a librdkafka producer: one partition, acks=all, linger.ms=5; all other settings are the library's defaults.
// The time runs from the first record given to the library to the last acknowledgement of the broker.
// Usage: producer BROKERS TOPIC RECORDS BYTES [NAME=VALUE …]      (settings of librdkafka)
// BENCH_SECONDS ends the run after that time. BENCH_KEYS gives each key to two records.
// BENCH_AWAIT waits for each acknowledgement before the next record.
#include "common.h"

#include <librdkafka/rdkafka.h>

static size_t acknowledged, refused;
static int has_keys, awaits;
static uint64_t deadline = UINT64_MAX;

static void on_delivery(rd_kafka_t *client, const rd_kafka_message_t *message, void *opaque) {
    (void)client, (void)opaque;
    if (message->err) {
        if (refused++ == 0) fprintf(stderr, "not delivered: %s\n", rd_kafka_err2str(message->err));
    } else {
        acknowledged++;
    }
}

static void set(rd_kafka_conf_t *settings, const char *name, const char *value) {
    char words[512];
    if (rd_kafka_conf_set(settings, name, value, words, sizeof words)) fail("setting %s=%s: %s", name, value, words);
}

static rd_kafka_resp_err_t produce_one(rd_kafka_t *client, rd_kafka_topic_t *topic, uint8_t *value, size_t size) {
    if (has_ids()) {
        return rd_kafka_producev(client, RD_KAFKA_V_RKT(topic), RD_KAFKA_V_PARTITION(0), RD_KAFKA_V_VALUE(value, size),
                                 RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY),
                                 RD_KAFKA_V_HEADER("message-id", next_id(), ID_BYTES), RD_KAFKA_V_END);
    }
    static size_t calls;
    size_t key = calls++ / 2;
    int result = rd_kafka_produce(topic, 0, RD_KAFKA_MSG_F_COPY, value, size, has_keys ? &key : NULL, sizeof key, NULL);
    return result ? rd_kafka_last_error() : 0;
}

/// Returns the number of records. It is below `records` if the deadline has passed.
static size_t produce(rd_kafka_t *client, rd_kafka_topic_t *topic, size_t records, uint8_t *value, size_t size) {
    for (size_t i = 0; i < records; i++) {
        memcpy(value, &i, size < sizeof i ? size : sizeof i);
        for (rd_kafka_resp_err_t error; (error = produce_one(client, topic, value, size));) {
            if (error != RD_KAFKA_RESP_ERR__QUEUE_FULL) fail("produce: %s", rd_kafka_err2str(error));
            rd_kafka_poll(client, 10);
        }
        while (awaits && acknowledged + refused <= i) rd_kafka_poll(client, 1000);
        if ((i & 1023) != 0) continue;
        rd_kafka_poll(client, 0);
        if (now_nanoseconds() >= deadline) records = i + 1;
    }
    if (rd_kafka_flush(client, 300000)) fail("not everything was acknowledged within 300 s");
    return records;
}

int main(int count, char **arguments) {
    if (count < 5) fail("usage: producer BROKERS TOPIC RECORDS BYTES [NAME=VALUE …]");
    size_t records = number_argument("RECORDS", arguments[3]), size = number_argument("BYTES", arguments[4]);
    rd_kafka_conf_t *settings = rd_kafka_conf_new();
    set(settings, "bootstrap.servers", arguments[1]);
    set(settings, "acks", "all");
    set(settings, "linger.ms", "5");
    for (int i = 5; i < count; i++) {
        char *equals = strchr(arguments[i], '=');
        if (!equals) fail("'%s' is not NAME=VALUE", arguments[i]);
        *equals = 0;
        set(settings, arguments[i], equals + 1);
    }
    rd_kafka_conf_set_dr_msg_cb(settings, on_delivery);
    char words[512];
    rd_kafka_t *client = rd_kafka_new(RD_KAFKA_PRODUCER, settings, words, sizeof words);
    if (!client) fail("producer: %s", words);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, arguments[2], NULL);
    uint8_t *value = malloc(size);
    if (!topic || !value) fail("no memory, or a bad topic name");
    for (size_t i = 0; i < size; i++) value[i] = (uint8_t)('a' + i % 26);
    awaits = getenv("BENCH_AWAIT") != NULL;
    has_keys = getenv("BENCH_KEYS") != NULL;
    // This record sets up connections and metadata before the measurement.
    produce(client, topic, 1, value, size);
    acknowledged = 0;
    uint64_t began = now_nanoseconds();
    if (getenv("BENCH_SECONDS")) deadline = began + number_argument("seconds", getenv("BENCH_SECONDS")) * 1000000000u;
    records = produce(client, topic, records, value, size);
    double seconds = (double)(now_nanoseconds() - began) / 1e9;
    if (refused || acknowledged != records) fail("%zu of %zu records acknowledged", acknowledged, records);
    printf("{\"records\": %zu, \"bytes\": %zu, \"seconds\": %.3f, \"records_per_s\": %.0f, \"mb_per_s\": %.1f, "
           "\"sent_bytes\": %zu}\n",
           records, size, seconds, (double)records / seconds, (double)(records * size) / seconds / 1e6,
           (records + 1) * size);
    rd_kafka_topic_destroy(topic);
    rd_kafka_destroy(client);
    free(value);
    return 0;
}

// The AMQP client of cluster/bench. It runs unchanged against Holdfast and RabbitMQ.
// Usage: queues declare PORT PREFIX COUNT MILLISECONDS
//        queues publish PORT QUEUE COUNT MILLISECONDS BYTES UNCONFIRMED
//        queues bind PORT PREFIX COUNT
//        queues fan-out PORT KEY COUNT MILLISECONDS BYTES UNCONFIRMED
//        queues send PORT QUEUE COUNT BYTES
//        queues transact PORT QUEUE COUNT BYTES COMMIT_EVERY
//        queues consume PORT QUEUE COUNT ACK_EVERY
//        queues take PORT QUEUE COUNT
//        queues hold PORT QUEUE COUNT
//        queues delay PORT QUEUE COUNT MILLISECONDS
//        queues await PORT QUEUE COUNT
// `declare` and `publish` stop after COUNT or after MILLISECONDS, whichever comes first.
#include "amqp.h"

enum { DECLARING_CONNECTIONS = 16, LATENCY_SAMPLES = 1 << 20 };

static void report(uint64_t count, uint64_t began, const char *more) {
    double seconds = (double)(now_nanoseconds() - began) / 1e9;
    printf("{\"count\": %lu, \"seconds\": %.3f, \"per_s\": %.0f, \"client_s\": %.3f%s}\n", (unsigned long)count,
           seconds, (double)count / seconds, (double)clock() / CLOCKS_PER_SEC, more);
    fflush(stdout);
}

static void send_declare(struct client *client, const char *prefix, uint64_t number) {
    static const char quorum[] = "\0\0\0\x18\x0cx-queue-typeS\0\0\0\x06quorum";
    char name[256];
    snprintf(name, sizeof name, "%s-%lu", prefix, (unsigned long)number);
    begin_method(client, QUEUE_DECLARE);
    put_number(client, 0, 2);
    put_text(client, name, 1);
    put_number(client, 2, 1);  // durable
    put_bytes(client, quorum, sizeof quorum - 1);
    end_frame(client);
    flush(client);
}

/// Declares the quorum queues PREFIX-1, PREFIX-2, ... Each connection has one declaration in flight.
static void declare(const char *port, const char *prefix, uint64_t count, uint64_t nanoseconds) {
    struct client *clients[DECLARING_CONNECTIONS];
    for (uint64_t i = 0; i < DECLARING_CONNECTIONS && i < count; i++) clients[i] = open_client(port);
    uint64_t began = now_nanoseconds(), sent = 0, done = 0;
    do {
        while (sent < count && sent - done < DECLARING_CONNECTIONS && now_nanoseconds() - began < nanoseconds) {
            send_declare(clients[sent % DECLARING_CONNECTIONS], prefix, sent + 1);
            sent++;
        }
        if (done == sent) break;
        await(clients[done % DECLARING_CONNECTIONS], QUEUE_DECLARE + 1);
    } while (++done < count);
    report(done, began, "");
}

/// Binds the queues PREFIX-1, PREFIX-2, ... to amq.fanout.
static void bind_queues(const char *port, const char *prefix, uint64_t count) {
    struct client *client = open_client(port);
    uint64_t began = now_nanoseconds();
    for (uint64_t number = 1; number <= count; number++) {
        char name[256];
        snprintf(name, sizeof name, "%s-%lu", prefix, (unsigned long)number);
        begin_method(client, QUEUE_BIND);
        put_number(client, 0, 2);
        put_text(client, name, 1);
        put_text(client, "amq.fanout", 1);
        put_number(client, 0, 6);  // No key, flags or arguments
        end_frame(client);
        await(client, QUEUE_BIND + 1);
    }
    report(count, began, "");
}

/// Publishes with a window of unconfirmed messages. With a window of 1 it also measures the latency.
static void publish(const char *port, const char *queue, uint64_t count, uint64_t nanoseconds, size_t size,
                    uint64_t window) {
    if (size < sizeof count || size > FRAME_BYTES - 8) fail("BYTES must be 8 to %d", FRAME_BYTES - 8);
    uint8_t *body = malloc(size), *is_confirmed = calloc(window, 1);
    uint64_t *samples = malloc(LATENCY_SAMPLES * sizeof *samples);
    if (!body || !is_confirmed || !samples) fail("no memory");
    for (size_t i = 0; i < size; i++) body[i] = (uint8_t)random();
    struct client *client = open_client(port);
    call(client, CONFIRM_SELECT, 1);
    // All messages up to number `confirmed` are confirmed. Later ones may be, too: confirms have no order.
    uint64_t began = now_nanoseconds(), sent = 0, confirmed = 0;
    while (confirmed < count) {
        uint64_t now = now_nanoseconds();
        while (sent < count && sent - confirmed < window) {
            memcpy(body, &sent, sizeof sent);
            send_message(client, queue, body, size);
            sent++;
        }
        if (now - began >= nanoseconds) count = sent;
        struct frame ack = await(client, BASIC_ACK);
        uint64_t tag = number_at(ack.bytes, 8);
        if (tag <= confirmed || tag > sent) fail("a confirm of message %lu, which is not open", (unsigned long)tag);
        for (uint64_t one = ack.bytes[8] & 1 ? confirmed + 1 : tag; one <= tag; one++) is_confirmed[one % window] = 1;
        while (is_confirmed[(confirmed + 1) % window]) is_confirmed[++confirmed % window] = 0;
        if (window == 1) samples[(confirmed - 1) % LATENCY_SAMPLES] = now_nanoseconds() - now;
    }
    char latency[128] = "";
    if (*exchange) {
        snprintf(latency, sizeof latency, ", \"sent_bytes\": %lu", (unsigned long)(count * size));
    } else if (window == 1) {
        size_t kept = count < LATENCY_SAMPLES ? count : LATENCY_SAMPLES;
        double median = percentile_microseconds(samples, kept, 0.5);
        snprintf(latency, sizeof latency, ", \"median_us\": %.1f, \"p99_us\": %.1f", median,
                 percentile_microseconds(samples, kept, 0.99));
    }
    report(count, began, latency);
}

/// Publishes without confirms: in transactions of `every` messages, or without any if `every` is 0. The time ends when
/// the broker has closed the channel.
static void publish_unconfirmed(const char *port, const char *queue, uint64_t count, size_t size, uint64_t every) {
    static const uint8_t body[FRAME_BYTES - 8];
    if (size > sizeof body) fail("BYTES must be at most %zu", sizeof body);
    struct client *client = open_client(port);
    if (every) call(client, TX_SELECT, 0);
    uint64_t began = now_nanoseconds();
    for (uint64_t number = 1; number <= count; number++) {
        send_message(client, queue, body, size);
        if (every && (number % every == 0 || number == count)) call(client, TX_COMMIT, 0);
    }
    call(client, CHANNEL_CLOSE, 7);
    report(count, began, "");
}

/// Receives `count` whole messages and acks all but the first `held`. If `every` is above 1, an ack covers that many.
static void receive(struct client *client, uint64_t count, uint64_t every, uint64_t held) {
    for (uint64_t number = 1; number <= count; number++) {
        struct frame deliver = await(client, BASIC_DELIVER);
        uint64_t tag = number_at(deliver.bytes + 1 + deliver.bytes[0], 8);
        uint64_t missing = number_at(next_frame(client).bytes + 4, 8);
        while (missing) missing -= next_frame(client).count;
        if (number <= held || (number % every && number < count)) continue;
        send_ack(client, tag, every > 1);
    }
}

/// Consumes and acks, or uses no-ack if `every` is 0. The time ends when the broker has closed the channel.
static void consume(const char *port, const char *queue, uint64_t count, uint64_t every) {
    struct client *client = subscribe(port, queue, every > 0);
    uint64_t began = now_nanoseconds();
    receive(client, count, every, every ? 0 : count);
    call(client, CHANNEL_CLOSE, 7);
    report(count, began, "");
}

/// Acks all messages but the first, and holds that one until standard input ends.
static void hold(const char *port, const char *queue, uint64_t count) {
    struct client *client = subscribe(port, queue, 1);
    uint64_t began = now_nanoseconds();
    receive(client, count, 1, 1);
    flush(client);
    report(count, began, "");
    while (getchar() != EOF) continue;
    call(client, CHANNEL_CLOSE, 7);
}

/// Body of a delayed message. `due` is a time of `now_nanoseconds`.
struct delayed { uint64_t number, due; uint8_t padding[84]; };

/// Publishes through a delayed exchange with the queue's name. The delays are spread from 1 to 1.5 times `shortest`.
static void delay(const char *port, const char *queue, uint64_t count, uint64_t shortest) {
    static const char fanout[] = "\2\0\0\0\x1a\x0ex-delayed-typeS\0\0\0\6fanout";  // durable, and the arguments
    struct client *client = open_client(port);
    begin_method(client, EXCHANGE_DECLARE);
    put_number(client, 0, 2);
    put_text(client, queue, 1);
    put_text(client, "x-delayed-message", 1);
    put_bytes(client, fanout, sizeof fanout - 1);
    end_frame(client);
    begin_method(client, QUEUE_BIND);
    put_number(client, 0, 2);
    put_text(client, queue, 1);
    put_text(client, exchange = queue, 1);
    put_number(client, 0, 6);
    end_frame(client);
    call(client, CONFIRM_SELECT, 1);
    uint64_t began = now_nanoseconds();
    for (uint64_t number = 1; number <= count; number++) {
        delay_milliseconds = shortest + (uint64_t)random() % (shortest / 2 + 1);
        struct delayed body = {number, now_nanoseconds() + delay_milliseconds * 1000000, {0}};
        send_message(client, "", (const uint8_t *)&body, sizeof body);
        if (number % PREFETCH && number < count) continue;
        while (number_at(await(client, BASIC_ACK).bytes, 8) < number) continue;
    }
    report(count, began, "");
}

/// Receives the messages of `delay`. Fails if one is early, repeated or missing.
static void await_delayed(const char *port, const char *queue, uint64_t count) {
    uint8_t *has_arrived = calloc(count + 1, 1);
    uint64_t *lateness = malloc(count * sizeof *lateness), began = now_nanoseconds();
    if (!has_arrived || !lateness) fail("no memory");
    struct client *client = subscribe(port, queue, 0);
    for (uint64_t i = 0; i < count; i++) {
        struct delayed body;
        await(client, BASIC_DELIVER);
        next_frame(client);
        memcpy(&body, next_frame(client).bytes, sizeof body);
        uint64_t now = now_nanoseconds();
        if (now < body.due) fail("message %lu is early", (unsigned long)body.number);
        if (body.number > count || has_arrived[body.number]++) fail("a message is unknown or repeated");
        lateness[i] = now - body.due;
    }
    char more[128];
    snprintf(more, sizeof more, ", \"earliest_us\": %.0f, \"latest_us\": %.0f",
             percentile_microseconds(lateness, count, 0), percentile_microseconds(lateness, count, 1));
    report(count, began, more);
}

int main(int count, char **words) {
    uint64_t numbers[4] = {0};
    for (int i = 4; i < count && i < 8; i++) numbers[i - 4] = number_argument("argument", words[i]);
    if (count > 3 && strlen(words[3]) > 200) fail("the name of the queue is too long");
    if (count == 6 && !strcmp(words[1], "declare")) {
        declare(words[2], words[3], numbers[0], numbers[1] * 1000000);
    } else if (count == 8 && !strcmp(words[1], "publish")) {
        publish(words[2], words[3], numbers[0], numbers[1] * 1000000, numbers[2], numbers[3]);
    } else if (count == 5 && !strcmp(words[1], "bind")) {
        bind_queues(words[2], words[3], numbers[0]);
    } else if (count == 8 && !strcmp(words[1], "fan-out")) {
        exchange = "amq.fanout";
        publish(words[2], words[3], numbers[0], numbers[1] * 1000000, numbers[2], numbers[3]);
    } else if ((count == 6 && !strcmp(words[1], "send")) || (count == 7 && !strcmp(words[1], "transact"))) {
        publish_unconfirmed(words[2], words[3], numbers[0], numbers[1], numbers[2]);
    } else if ((count == 6 && !strcmp(words[1], "consume")) || (count == 5 && !strcmp(words[1], "take"))) {
        consume(words[2], words[3], numbers[0], numbers[1]);
    } else if (count == 5 && !strcmp(words[1], "hold")) {
        hold(words[2], words[3], numbers[0]);
    } else if (count == 6 && !strcmp(words[1], "delay")) {
        delay(words[2], words[3], numbers[0], numbers[1]);
    } else if (count == 5 && !strcmp(words[1], "await")) {
        await_delayed(words[2], words[3], numbers[0]);
    } else {
        fail("usage: queues COMMAND PORT QUEUE COUNT ...; see queues.c");
    }
    return 0;
}

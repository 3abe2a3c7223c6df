// The consumer of load.c. It reads one partition or queue from its start, and only counts the messages. So no protocol
// costs more than another, and no setting of a client library adds a delay. Each protocol has these functions:
//
//   open_consumer   Connects, and asks for the first messages.
//   read_delivery   Handles the first frame in the received bytes, and asks for more if the protocol needs that.
//                   Returns the size of the frame, or 0 if only a part has arrived. An error terminates the program.
#ifndef BENCH_CONSUMER_H
#define BENCH_CONSUMER_H

#include "protocol.h"

/// Most bytes that a fetch asks for, and the time for which the broker may hold a request that finds no message.
enum { FETCH_BYTES = 1 << 20, WAIT_MILLISECONDS = 500 };

struct consumer {
    int socket;
    const char *topic;
    /// Number of messages that have arrived, which is also the next offset.
    uint64_t received;
    size_t in_count;
    uint8_t in[4 * FETCH_BYTES];
};

#if defined ROCKETMQ

#define NEXT_OFFSET_KEY "\"nextBeginOffset\":\""
#define NO_MESSAGE_START "{\"code\":19,"

/// Sends a pull (11). Java's client asks for 32 messages, but the other consumers here have no such limit.
static inline void ask(struct consumer *consumer) {
    uint8_t frame[1024];
    int length = snprintf(
        (char *)frame + 8, sizeof frame - 8,
        "{\"code\":11,\"extFields\":{\"consumerGroup\":\"bench\",\"topic\":\"%.255s\",\"queueId\":\"0\","
        "\"queueOffset\":\"%zu\",\"maxMsgNums\":\"1000\",\"sysFlag\":\"6\",\"commitOffset\":\"0\","
        "\"suspendTimeoutMillis\":\"%d\",\"subscription\":\"*\",\"subVersion\":\"0\"},\"flag\":0,"
        "\"language\":\"JAVA\",\"opaque\":1,\"version\":409}",
        consumer->topic, (size_t)consumer->received, WAIT_MILLISECONDS);
    put_big_endian(put_big_endian(frame, 4 + (uint64_t)length, 4), (uint64_t)length, 4);
    send_all(consumer->socket, frame, 8 + (size_t)length);
}

static inline void open_consumer(struct consumer *consumer, const char *host, const char *port) {
    consumer->socket = connect_to(host, port);
    ask(consumer);
}

static inline size_t read_delivery(struct consumer *consumer, const uint8_t *bytes, size_t count) {
    size_t size = count < 8 ? 8 : 4 + get_big_endian(bytes, 4);
    if (size > count) return 0;
    size_t length = get_big_endian(bytes + 5, 3);
    const char *header = (const char *)bytes + 8;
    if (strncmp(header, NO_MESSAGE_START, strlen(NO_MESSAGE_START))) {
        const char *next = memmem(header, length, NEXT_OFFSET_KEY, strlen(NEXT_OFFSET_KEY));
        if (!next || strncmp(header, SUCCESS_START, strlen(SUCCESS_START))) {
            fail("a pull has failed: %.*s", (int)length, header);
        }
        consumer->received = strtoull(next + strlen(NEXT_OFFSET_KEY), NULL, 10);
    }
    ask(consumer);
    return size;
}

#elif defined AMQP

/// An ack is an entry in the log. The other consumers commit no offsets, so this one acks rarely.
enum { ACK_EVERY = 100 };

static struct client *subscriber;

static inline void open_consumer(struct consumer *consumer, const char *host, const char *port) {
    (void)host;
    subscriber = subscribe(port, consumer->topic, 1);
    await(subscriber, BASIC_CONSUME + 1);
    consumer->socket = subscriber->socket;
}

/// Each message has one body frame, and the delivery tags count from 1.
static inline size_t read_delivery(struct consumer *consumer, const uint8_t *bytes, size_t count) {
    size_t size = count < 8 ? 8 : 8 + get_big_endian(bytes + 3, 4);
    if (size > count) return 0;
    if (decode_frame(bytes).type == BODY_FRAME && ++consumer->received % ACK_EVERY == 0) {
        send_ack(subscriber, consumer->received, 1);
        flush(subscriber);
    }
    return size;
}

#elif defined NATS

static inline void open_consumer(struct consumer *consumer, const char *host, const char *port) {
    fail("there is no consumer for the stream %s of NATS at %s:%s", consumer->topic, host, port);
}

static inline size_t read_delivery(struct consumer *consumer, const uint8_t *bytes, size_t count) {
    (void)consumer, (void)bytes;
    return count;
}

#else

/// Sends a Fetch request, version 11, without a session. A follower serves it if BENCH_RACK names its rack.
static inline void ask(struct consumer *consumer) {
    const char *rack = getenv("BENCH_RACK") ? getenv("BENCH_RACK") : "";
    uint8_t request[1024], *at = put_big_endian(put_big_endian(request + 4, 1, 2), 11, 2);
    if (strlen(consumer->topic) + strlen(rack) > sizeof request / 2) fail("the topic or the rack is too long");
    at = put_string(put_big_endian(at, 0, 4), "bench");                           // correlation id, client id
    at = put_big_endian(put_big_endian(at, UINT64_MAX, 4), WAIT_MILLISECONDS, 4);  // no replica
    at = put_big_endian(put_big_endian(at, 1, 4), FETCH_BYTES, 4);                // fewest and most bytes
    at = put_big_endian(put_big_endian(at, 0, 1 + 4), UINT64_MAX, 4);             // isolation level, no session
    at = put_string(put_big_endian(at, 1, 4), consumer->topic);
    at = put_big_endian(put_big_endian(at, 1, 4), 0, 4);                          // partition 0
    at = put_big_endian(put_big_endian(at, UINT64_MAX, 4), consumer->received, 8);  // no leader epoch
    at = put_big_endian(put_big_endian(at, UINT64_MAX, 8), FETCH_BYTES, 4);       // no log start
    at = put_string(put_big_endian(at, 0, 4), rack);                              // no forgotten topics
    put_big_endian(request, (uint64_t)(at - request - 4), 4);
    send_all(consumer->socket, request, (size_t)(at - request));
}

static inline void open_consumer(struct consumer *consumer, const char *host, const char *port) {
    consumer->socket = open_producer(host, port);
    ask(consumer);
}

static inline size_t read_delivery(struct consumer *consumer, const uint8_t *bytes, size_t count) {
    size_t size = count < 4 ? 4 : 4 + get_big_endian(bytes, 4);
    if (size > count) return 0;
    // The partition's error code is followed by three offsets, no aborted transactions, and the preferred replica.
    const uint8_t *error = bytes + 32 + strlen(consumer->topic), *replica = error + 30, *batch = replica + 8;
    if (batch > bytes + size) fail("a response of %zu bytes has no partition", size);
    if (get_big_endian(error, 2)) fail("a fetch was answered with Kafka error code %d", (int)get_big_endian(error, 2));
    if (get_big_endian(replica, 4) != UINT32_MAX) fail("the node sends the consumer to another one");
    // A batch begins with its offset and its length. Each has one record, and the first ones may have arrived before.
    for (; batch + 12 <= bytes + size; batch += 12 + get_big_endian(batch + 8, 4)) {
        int is_whole = batch + 12 + get_big_endian(batch + 8, 4) <= bytes + size;
        if (is_whole && get_big_endian(batch, 8) == consumer->received) consumer->received++;
    }
    ask(consumer);
    return size;
}

#endif
#endif

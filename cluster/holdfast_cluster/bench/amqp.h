// A small AMQP 0-9-1 client: one connection with one channel. It writes and reads many frames per system call.
#ifndef BENCH_AMQP_H
#define BENCH_AMQP_H

#include "common.h"

#define METHOD(class, method) ((uint32_t)(class) << 16 | (method))

enum { METHOD_FRAME = 1, HEADER_FRAME = 2, BODY_FRAME = 3, FRAME_END = 206 };
enum { FRAME_BYTES = 131072, BUFFER_BYTES = 1 << 20, PATIENCE_SECONDS = 120, PREFETCH = 1000 };
enum {
    CONNECTION_START = METHOD(10, 10), CONNECTION_START_OK, CONNECTION_TUNE = METHOD(10, 30), CONNECTION_TUNE_OK,
    CONNECTION_OPEN = METHOD(10, 40), CONNECTION_CLOSE = METHOD(10, 50),
    CHANNEL_OPEN = METHOD(20, 10), CHANNEL_CLOSE = METHOD(20, 40), QUEUE_DECLARE = METHOD(50, 10),
    BASIC_QOS = METHOD(60, 10), BASIC_CONSUME = METHOD(60, 20), BASIC_PUBLISH = METHOD(60, 40),
    BASIC_RETURN = METHOD(60, 50), BASIC_DELIVER = METHOD(60, 60), BASIC_ACK = METHOD(60, 80),
    BASIC_NACK = METHOD(60, 120), CONFIRM_SELECT = METHOD(85, 10), TX_SELECT = METHOD(90, 10),
    TX_COMMIT = METHOD(90, 20), QUEUE_BIND = METHOD(50, 20), EXCHANGE_DECLARE = METHOD(40, 10),
};

struct client {
    int socket;
    size_t read_at, read_end, written, frame_start;
    uint8_t input[BUFFER_BYTES], output[BUFFER_BYTES];
};

/// A received frame. In a method frame, `bytes` begins behind the method's number; in others, `method` is 0.
struct frame {
    uint8_t type;
    uint32_t method;
    const uint8_t *bytes;
    size_t count;
};

static inline uint64_t number_at(const uint8_t *bytes, int width) {
    uint64_t value = 0;
    for (int i = 0; i < width; i++) value = value << 8 | bytes[i];
    return value;
}

static inline void put_number(struct client *client, uint64_t value, int width) {
    while (width--) client->output[client->written++] = (uint8_t)(value >> 8 * width);
}

static inline void put_bytes(struct client *client, const void *bytes, size_t count) {
    memcpy(client->output + client->written, bytes, count);
    client->written += count;
}

/// Writes a text behind its length, which has `width` bytes.
static inline void put_text(struct client *client, const char *text, int width) {
    put_number(client, strlen(text), width);
    put_bytes(client, text, strlen(text));
}

static inline void flush(struct client *client) {
    for (size_t at = 0; at < client->written;) {
        ssize_t sent = send(client->socket, client->output + at, client->written - at, MSG_NOSIGNAL);
        if (sent < 0) fail("send: %s", strerror(errno));
        at += (size_t)sent;
    }
    client->written = 0;
}

static inline void begin_frame(struct client *client, uint8_t type, uint16_t channel) {
    if (client->written > BUFFER_BYTES - FRAME_BYTES) flush(client);
    put_number(client, type, 1);
    put_number(client, channel, 2);
    client->frame_start = client->written += 4;
}

static inline void begin_method(struct client *client, uint32_t method) {
    begin_frame(client, METHOD_FRAME, method >> 16 == CONNECTION_START >> 16 ? 0 : 1);
    put_number(client, method, 4);
}

static inline void end_frame(struct client *client) {
    uint32_t length = htonl((uint32_t)(client->written - client->frame_start));
    memcpy(client->output + client->frame_start - 4, &length, 4);
    put_number(client, FRAME_END, 1);
}

/// Whether a whole frame has been received, so that `next_frame` does not wait.
static inline int has_frame(const struct client *client) {
    size_t count = client->read_end - client->read_at;
    return count >= 8 && count >= 8 + number_at(client->input + client->read_at + 3, 4);
}

/// Decodes a whole frame. A refusal of the broker terminates the program.
static inline struct frame decode_frame(const uint8_t *start) {
    struct frame frame = {start[0], 0, start + 7, number_at(start + 3, 4)};
    if (frame.type != METHOD_FRAME) return frame;
    frame = (struct frame){frame.type, (uint32_t)number_at(frame.bytes, 4), frame.bytes + 4, frame.count - 4};
    if (frame.method == CONNECTION_CLOSE || frame.method == CHANNEL_CLOSE || frame.method == BASIC_RETURN) {
        fail("the broker says %d: %.*s", (int)number_at(frame.bytes, 2), frame.bytes[2], frame.bytes + 3);
    }
    if (frame.method == BASIC_NACK) fail("the broker has refused a message");
    return frame;
}

/// Returns the next frame. Before it waits, it sends all that was written.
static inline struct frame next_frame(struct client *client) {
    while (!has_frame(client)) {
        flush(client);
        client->read_end -= client->read_at;
        memmove(client->input, client->input + client->read_at, client->read_end);
        client->read_at = 0;
        ssize_t count = recv(client->socket, client->input + client->read_end, BUFFER_BYTES - client->read_end, 0);
        if (count <= 0) fail("receive: %s", count ? strerror(errno) : "the broker closed the connection");
        client->read_end += (size_t)count;
    }
    const uint8_t *start = client->input + client->read_at;
    client->read_at += 8 + number_at(start + 3, 4);
    return decode_frame(start);
}

/// Skips all frames before the next one with this method.
static inline struct frame await(struct client *client, uint32_t method) {
    for (;;) {
        struct frame frame = next_frame(client);
        if (frame.method == method) return frame;
    }
}

/// Sends a method whose arguments are `zeros` bytes of 0, and waits for its answer, which has the next number.
static inline void call(struct client *client, uint32_t method, int zeros) {
    begin_method(client, method);
    put_number(client, 0, zeros);
    end_frame(client);
    await(client, method + 1);
}

/// Connects to a port on loopback, without heartbeats, and opens channel 1. The default user is guest.
static inline struct client *open_client(const char *port) {
    struct client *client = calloc(1, sizeof *client);
    if (!client) fail("no memory for a connection");
    client->socket = connect_to("127.0.0.1", port);
    struct timeval patience = {.tv_sec = PATIENCE_SECONDS};
    setsockopt(client->socket, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    put_bytes(client, "AMQP\0\0\x09\x01", 8);
    await(client, CONNECTION_START);
    begin_method(client, CONNECTION_START_OK);
    put_number(client, 0, 4);
    put_text(client, "PLAIN", 1);
    struct login login = given_login().user ? given_login() : (struct login){"guest", "guest"};
    client->written = (size_t)(put_plain(client->output + client->written, login) - client->output);
    put_text(client, "en_US", 1);
    end_frame(client);
    await(client, CONNECTION_TUNE);
    begin_method(client, CONNECTION_TUNE_OK);
    put_number(client, 1, 2);
    put_number(client, FRAME_BYTES, 4);
    put_number(client, 0, 2);
    end_frame(client);
    begin_method(client, CONNECTION_OPEN);
    put_text(client, "/", 1);
    put_number(client, 0, 2);
    end_frame(client);
    await(client, CONNECTION_OPEN + 1);
    call(client, CHANNEL_OPEN, 1);
    return client;
}

/// Connects and starts a consumer. The request leaves with the next wait for a frame.
static inline struct client *subscribe(const char *port, const char *queue, int has_acks) {
    struct client *client = open_client(port);
    begin_method(client, BASIC_QOS);
    put_number(client, PREFETCH, 6);
    put_number(client, 0, 1);
    end_frame(client);
    await(client, BASIC_QOS + 1);
    begin_method(client, BASIC_CONSUME);
    put_number(client, 0, 2);
    put_text(client, queue, 1);
    put_number(client, has_acks ? 0 : 2, 2);  // No consumer tag; the flag no-ack
    put_number(client, 0, 4);
    end_frame(client);
    return client;
}

static inline void send_ack(struct client *client, uint64_t tag, int is_multiple) {
    begin_method(client, BASIC_ACK);
    put_number(client, tag, 8);
    put_number(client, (uint64_t)is_multiple, 1);
    end_frame(client);
}

/// Exchange for all publishes. The empty name is the default exchange.
static const char *exchange = "";
/// Header x-delay for the next publishes; 0 for none.
static uint64_t delay_milliseconds;
/// Priority of the next publishes; 0 for none.
static uint8_t message_priority;

/// Publishes a persistent, mandatory message.
static inline void send_message(struct client *client, const char *queue, const uint8_t *body, size_t size) {
    begin_method(client, BASIC_PUBLISH);
    put_number(client, 0, 2);
    put_text(client, exchange, 1);
    put_text(client, queue, 1);
    put_number(client, 1, 1);
    end_frame(client);
    begin_frame(client, HEADER_FRAME, 1);
    put_number(client, METHOD(60, 0), 4);
    put_number(client, size, 8);
    // The flags are for headers, delivery-mode, priority and message-id.
    int optional = (delay_milliseconds ? 0x2000 : 0) | (message_priority ? 0x800 : 0) | (has_ids() ? 0x80 : 0);
    put_number(client, 0x1000 | optional, 2);
    if (delay_milliseconds) {
        put_bytes(client, "\0\0\0\x0d\7x-delayI", 13);
        put_number(client, delay_milliseconds, 4);
    }
    put_number(client, 2, 1);
    if (message_priority) put_number(client, message_priority, 1);
    if (has_ids()) put_text(client, next_id(), 1);
    end_frame(client);
    begin_frame(client, BODY_FRAME, 1);
    put_bytes(client, body, size);
    end_frame(client);
}

#endif

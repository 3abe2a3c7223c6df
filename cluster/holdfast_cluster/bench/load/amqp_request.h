// An AMQP publish to a queue on loopback, and its confirm. See protocol.h.
#ifndef BENCH_AMQP_REQUEST_H
#define BENCH_AMQP_REQUEST_H

#include "../amqp.h"

struct produce_request {
    uint8_t *bytes;
    size_t count;
};

static inline struct produce_request make_produce_request(const char *queue, size_t size) {
    static struct client encoder;
    static uint8_t body[FRAME_BYTES - 8];
    if (size > sizeof body || strlen(queue) > 255) fail("the message or the name of the queue is too long");
    for (size_t i = 0; i < size; i++) body[i] = (uint8_t)('a' + i % 26);
    send_message(&encoder, queue, body, size);
    return (struct produce_request){encoder.output, encoder.written};
}

static inline int open_producer(const char *host, const char *port) {
    if (strcmp(host, "127.0.0.1")) fail("the user guest can only connect to 127.0.0.1, not to %s", host);
    struct client *client = open_client(port);
    call(client, CONFIRM_SELECT, 1);
    int connection = client->socket;
    free(client);
    return connection;
}

/// A publish carries no number. The broker counts them, from 1.
static inline void set_number(uint8_t *request, int connection, uint64_t number) {
    (void)request, (void)connection, (void)number;
}

static inline struct response read_response(const struct produce_request *request, const uint8_t *bytes, size_t count) {
    (void)request;
    size_t size = count < 8 ? 8 : 8 + get_big_endian(bytes + 3, 4);
    if (size > count) return (struct response){0};
    if (decode_frame(bytes).method != BASIC_ACK) return (struct response){size, OTHER, 0};
    return (struct response){size, bytes[19] & 1 ? STORED_UP_TO : STORED, get_big_endian(bytes + 11, 8) - 1};
}

#endif

// A NATS publish to a stream of JetStream, and its acknowledgement. See protocol.h.
// The reply subject is r.CONNECTION.NUMBER, with a fixed number of digits.
#ifndef BENCH_NATS_REQUEST_H
#define BENCH_NATS_REQUEST_H

#include "../common.h"

struct produce_request {
    uint8_t *bytes;
    size_t count;
};

/// Position of CONNECTION in the request.
static size_t reply_position;

static inline struct produce_request make_produce_request(const char *subject, size_t size) {
    char *text = malloc(size + strlen(subject) + 64);
    if (!text) fail("no memory for a request of %zu bytes", size);
    char *at = text + sprintf(text, "PUB %s r.00000.000000000 %zu\r\n", subject, size);
    for (size_t i = 0; i < size; i++) *at++ = (char)('a' + i % 26);
    reply_position = strlen("PUB  r.") + strlen(subject);
    return (struct produce_request){(uint8_t *)text, (size_t)(stpcpy(at, "\r\n") - text)};
}

static inline int open_producer(const char *host, const char *port) {
    int connection = connect_to(host, port);
    if (dprintf(connection, "CONNECT {\"verbose\":false,\"pedantic\":false}\r\nSUB r.%05d.* 1\r\n", connection) < 0) {
        fail("send: %s", strerror(errno));
    }
    return connection;
}

static inline void set_number(uint8_t *request, int connection, uint64_t number) {
    put_digits(request + reply_position, (uint64_t)connection, 5);
    put_digits(request + reply_position + 6, number, 9);
}

/// An acknowledgement has two lines: MSG with the reply subject, and JSON. PING gets no answer; nats.py allows that.
static inline struct response read_response(const struct produce_request *request, const uint8_t *bytes, size_t count) {
    (void)request;
    const char *text = (const char *)bytes, *end = memchr(text, '\n', count);
    if (!end) return (struct response){0};
    size_t size = (size_t)(end + 1 - text);
    if (!strncmp(text, "-ERR", 4)) fail("the broker says %.*s", (int)size, text);
    if (strncmp(text, "MSG ", 4)) return (struct response){size, OTHER, 0};
    if (!(end = memchr(text + size, '\n', count - size))) return (struct response){0};
    size = (size_t)(end + 1 - text);
    if (memmem(text, size, "\"error\"", 7)) fail("the broker says %.*s", (int)size, text);
    return (struct response){size, STORED, strtoull(text + strlen("MSG r.00000."), NULL, 10)};
}

#endif

// A RocketMQ send (310) with one message for partition 0, and its response. See protocol.h.
// The header is JSON and has the fields that Java's client sends by default.
#ifndef BENCH_SEND_REQUEST_H
#define BENCH_SEND_REQUEST_H

#include "../common.h"

/// The request's number comes first and has ten digits, so that it can be replaced in place.
#define NUMBER_KEY "\"opaque\":1"
#define HEADER_START "{" NUMBER_KEY
#define BUSY_START "{\"code\":2,"
#define SUCCESS_START "{\"code\":0,"

struct produce_request {
    /// The request, including the length in front of it.
    uint8_t *bytes;
    size_t count;
    /// Maximum size of a response, including its length.
    size_t response_count;
};

/// Position of the value of UNIQ_KEY in the request.
static size_t id_position;

/// The variable BENCH_PROPERTIES may have further properties of the message, as the content of a JSON string.
static inline struct produce_request make_produce_request(const char *topic, size_t size) {
    const char *properties = getenv("BENCH_PROPERTIES");
    char header[1024];
    int length = snprintf(
        header, sizeof header,
        HEADER_START "000000000,\"code\":310,\"extFields\":{\"a\":\"bench\",\"b\":\"%s\",\"c\":\"TBW102\",\"d\":\"4\","
        "\"e\":\"0\",\"f\":\"0\",\"g\":\"%lld000\",\"h\":\"0\","
        "\"i\":\"%sUNIQ_KEY\\u00017F00000100002A9F0000000000000001"
        "\\u0002WAIT\\u0001true\",\"j\":\"0\",\"k\":\"false\",\"m\":\"false\",\"n\":\"holdfast-0\"},\"flag\":0,"
        "\"language\":\"JAVA\",\"serializeTypeCurrentRPC\":\"JSON\",\"version\":409}",
        topic, (long long)time(NULL), properties ? properties : "");
    if (length < 0 || (size_t)length >= sizeof header) fail("the topic or the properties are too long");
    id_position = 8 + (size_t)(strstr(header, "UNIQ_KEY") - header) + strlen("UNIQ_KEY\\u0001");
    struct produce_request request = {.count = 8 + (size_t)length + size, .response_count = 4096};
    if (!(request.bytes = malloc(request.count))) fail("no memory for a request of %zu bytes", size);
    uint8_t *at = put_big_endian(put_big_endian(request.bytes, request.count - 4, 4), (uint64_t)length, 4);
    memcpy(at, header, (size_t)length);
    for (size_t i = 0; i < size; i++) at[(size_t)length + i] = (uint8_t)('a' + i % 26);
    return request;
}

static inline int open_producer(const char *host, const char *port) { return connect_to(host, port); }

static inline void set_number(uint8_t *request, int connection, uint64_t number) {
    (void)connection;
    put_digits(request + 8 + strlen(HEADER_START), number, 9);
    if (has_ids()) memcpy(request + id_position, next_id(), ID_BYTES);
}

static inline struct response read_response(const struct produce_request *request, const uint8_t *bytes, size_t count) {
    size_t size = count < 4 ? 4 : 4 + get_big_endian(bytes, 4);
    if (size > count) return (struct response){0};
    if (size < 8 || size > request->response_count) fail("a response of %zu bytes is no acknowledgement", size);
    const char *header = (const char *)bytes + 8, *number = memmem(header, size - 8, NUMBER_KEY, strlen(NUMBER_KEY));
    int is_stored = number && !strncmp(header, SUCCESS_START, strlen(SUCCESS_START));
    int is_busy = number && !strncmp(header, BUSY_START, strlen(BUSY_START));
    if (!is_stored && !is_busy) fail("a response is not SEND_OK: %.*s", (int)size - 8, header);
    return (struct response){size, is_stored ? STORED : BUSY, strtoull(number + strlen(NUMBER_KEY), NULL, 10)};
}

#endif

// A RocketMQ send (310) with one message for partition 0, and its response. It has the interface of produce_request.h.
// The header is JSON and has the fields that Java's client sends by default.
#ifndef BENCH_SEND_REQUEST_H
#define BENCH_SEND_REQUEST_H

#include "common.h"

/// The request's number comes first and has ten digits, so that it can be replaced in place.
#define HEADER_START "{\"opaque\":1"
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
    struct produce_request request = {.count = 8 + (size_t)length + size, .response_count = 512};
    if (!(request.bytes = malloc(request.count))) fail("no memory for a request of %zu bytes", size);
    uint8_t *at = put_big_endian(put_big_endian(request.bytes, request.count - 4, 4), (uint64_t)length, 4);
    memcpy(at, header, (size_t)length);
    for (size_t i = 0; i < size; i++) at[(size_t)length + i] = (uint8_t)('a' + i % 26);
    return request;
}

static inline void set_correlation(uint8_t *request, uint32_t correlation) {
    uint8_t *digits = request + 8 + strlen(HEADER_START);
    for (int i = 8; i >= 0; i--, correlation /= 10) digits[i] = (uint8_t)('0' + correlation % 10);
    if (has_ids()) memcpy(request + id_position, next_id(), ID_BYTES);
}

/// Ends the program unless `response` is SEND_OK. Responses may come in any order, so their numbers are not compared.
static inline void check_response(const struct produce_request *request, const uint8_t *response,
                                  uint32_t correlation) {
    (void)request;
    int length = (int)get_big_endian(response, 4) - 4;
    if (length < (int)strlen(SUCCESS_START) || memcmp(response + 8, SUCCESS_START, strlen(SUCCESS_START))) {
        fail("response %u is not SEND_OK: %.*s", correlation, length < 0 ? 0 : length, response + 8);
    }
}

#endif

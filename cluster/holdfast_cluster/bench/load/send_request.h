// A RocketMQ send (310) with one message for partition 0, and its response. See protocol.h.
// The header is JSON and has the fields that Java's client sends by default.
#ifndef BENCH_SEND_REQUEST_H
#define BENCH_SEND_REQUEST_H

#include "../common.h"

#include <openssl/hmac.h>

/// The request's number comes first and has ten digits, so that it can be replaced in place.
#define NUMBER_KEY "\"opaque\":1"
#define HEADER_START "{" NUMBER_KEY
#define FIRST_ID "7F00000100002A9F0000000000000001"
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

static inline void put_body(uint8_t *at, size_t size) {
    for (size_t i = 0; i < size; i++) at[i] = (uint8_t)('a' + i % 26);
}

/// Writes the fields AccessKey and Signature. The signature covers the values of all fields, in the order of their
/// names, and the body. It does not cover the request's number, so one signature serves all copies of the request.
static inline void sign(char *fields, size_t room, const char *topic, long long seconds, size_t size) {
    struct login login = given_login();
    char *text;
    int length = asprintf(&text, "%sbench%sTBW102400%lld0000UNIQ_KEY\1" FIRST_ID "\2WAIT\1true0falsefalseholdfast-0%*s",
                          login.user, topic, seconds, (int)size, "");
    if (length < 0) fail("no memory for a signature");
    put_body((uint8_t *)text + length - size, size);
    uint8_t digest[20], signature[29];
    if (!HMAC(EVP_sha1(), login.password, (int)strlen(login.password), (uint8_t *)text, (size_t)length, digest, NULL)) {
        fail("OpenSSL cannot sign");
    }
    free(text);
    EVP_EncodeBlock(signature, digest, sizeof digest);
    snprintf(fields, room, "\"AccessKey\":\"%s\",\"Signature\":\"%s\",", login.user, signature);
}

/// The variable BENCH_PROPERTIES may have further properties of the message, as the content of a JSON string.
static inline struct produce_request make_produce_request(const char *topic, size_t size) {
    const char *properties = getenv("BENCH_PROPERTIES");
    char header[1024], signed_fields[PLAIN_BYTES] = "";
    long long seconds = time(NULL);
    if (given_login().user) {
        if (properties || has_ids()) fail("a signed message can have no further properties, and no id of its own");
        sign(signed_fields, sizeof signed_fields, topic, seconds, size);
    }
    int length = snprintf(
        header, sizeof header,
        HEADER_START "000000000,\"code\":310,\"extFields\":{%s\"a\":\"bench\",\"b\":\"%s\",\"c\":\"TBW102\","
        "\"d\":\"4\",\"e\":\"0\",\"f\":\"0\",\"g\":\"%lld000\",\"h\":\"0\","
        "\"i\":\"%sUNIQ_KEY\\u0001" FIRST_ID
        "\\u0002WAIT\\u0001true\",\"j\":\"0\",\"k\":\"false\",\"m\":\"false\",\"n\":\"holdfast-0\"},\"flag\":0,"
        "\"language\":\"JAVA\",\"serializeTypeCurrentRPC\":\"JSON\",\"version\":409}",
        signed_fields, topic, seconds, properties ? properties : "");
    if (length < 0 || (size_t)length >= sizeof header) fail("the topic or the properties are too long");
    id_position = 8 + (size_t)(strstr(header, "UNIQ_KEY") - header) + strlen("UNIQ_KEY\\u0001");
    struct produce_request request = {.count = 8 + (size_t)length + size, .response_count = 4096};
    if (!(request.bytes = malloc(request.count))) fail("no memory for a request of %zu bytes", size);
    uint8_t *at = put_big_endian(put_big_endian(request.bytes, request.count - 4, 4), (uint64_t)length, 4);
    memcpy(at, header, (size_t)length);
    put_body(at + length, size);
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

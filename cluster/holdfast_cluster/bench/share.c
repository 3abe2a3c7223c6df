// Share consumers of partition 0, each with its own connection. They ask for 500 records, as Kafka's clients do.
// Usage: share HOST PORT GROUP TOPIC_ID CONSUMERS COUNT
//
// Each record gets an acknowledgement of its own, which travels with the next fetch. The program exits when the broker
// has confirmed at least COUNT of them. TOPIC_ID has 32 hex digits.
#include <sys/epoll.h>

#include "common.h"

enum { RECORDS = 500, BUFFER = 4 << 20, ACCEPT = 1, RANGE_BYTES = 19, PATIENCE_MILLISECONDS = 20000 };

struct member { int connection, epoch; };

static const char *group;
static uint8_t topic[16], request[BUFFER], response[BUFFER];
static uint64_t wanted, acquired, repeated, fetches;

static uint8_t *put_length(uint8_t *at, uint64_t length) {
    for (length++; length >= 0x80; length >>= 7) *at++ = (uint8_t)(length | 0x80);
    return put_big_endian(at, length, 1);
}

static uint8_t *put_text(uint8_t *at, const char *text) {
    return (uint8_t *)stpcpy((char *)put_length(at, strlen(text)), text);
}

static uint64_t get_length(const uint8_t **at) {
    uint64_t value = 0;
    for (int shift = 0;; shift += 7) {
        value |= (uint64_t)(**at & 0x7F) << shift;
        if (*(*at)++ < 0x80) return value ? value - 1 : 0;
    }
}

/// Sends a ShareFetch, version 1, that accepts `count` acquired ranges. The last one closes the session.
static void fetch(struct member *member, const uint8_t *ranges, uint64_t count) {
    char name[32];
    snprintf(name, sizeof name, "%d-%d", getpid(), member->connection);
    uint8_t *at = put_big_endian(put_big_endian(request + 4, 78 << 16 | 1, 4), 0, 7);
    uint8_t *epoch = put_text(put_text(at, group), name);
    const uint64_t limits[] = {5, 1, 50 << 20, RECORDS, RECORDS};  // wait in ms, fewest and most bytes, records
    at = epoch + 4;
    for (int place = 0; place < 5; place++) at = put_big_endian(at, limits[place], 4);
    at = (uint8_t *)memcpy(put_length(at, 1), topic, 16) + 16;
    at = put_length(put_big_endian(put_length(at, 1), 0, 4), count);
    for (; count--; ranges += RANGE_BYTES) {
        uint64_t records = get_big_endian(ranges + 8, 8) - get_big_endian(ranges, 8) + 1;
        if (records + 64 > (uint64_t)(request + BUFFER - at)) fail("too many records in one response");
        acquired += records;
        if (get_big_endian(ranges + 16, 2) != 1) repeated += records;
        at = put_length((uint8_t *)memcpy(at, ranges, 16) + 16, records);
        at = put_big_endian((uint8_t *)memset(at, ACCEPT, records) + records, 0, 1);
    }
    at = put_big_endian(at, 0x100, 4);  // ends of partition and topic, no forgotten topics, end of the request
    if (acquired >= wanted) member->epoch = -1;
    put_big_endian(epoch, (uint32_t)member->epoch++, 4);
    put_big_endian(request, (uint64_t)(at - request - 4), 4);
    if (send(member->connection, request, (size_t)(at - request), MSG_NOSIGNAL) != at - request) fail("send failed");
    fetches++;
}

/// Checks an error code, and skips it with its null message.
static const uint8_t *without_error(const uint8_t *at) {
    if (get_big_endian(at, 2)) fail("a ShareFetch was answered with error %d", (int)get_big_endian(at, 2));
    return at + 3;
}

/// Reads a response and sends the next request. Returns whether the session has ended instead.
static int serve(struct member *member) {
    if (recv(member->connection, response, 4, MSG_WAITALL) != 4) fail("the broker closed a connection");
    size_t size = get_big_endian(response, 4);
    if (size > BUFFER || recv(member->connection, response, size, MSG_WAITALL) != (ssize_t)size) fail("bad response");
    const uint8_t *at = without_error(response + 9) + 4;
    if (get_length(&at) != 1) fail("a response lacks the topic");
    at = without_error(without_error(at + 21)) + 9;
    if (!member->epoch) return 1;
    uint64_t bytes = get_length(&at);
    at += bytes;
    uint64_t count = get_length(&at);
    fetch(member, at, count);
    return 0;
}

int main(int count, char **arguments) {
    if (count != 7 || strlen(arguments[4]) != 32) fail("usage: share HOST PORT GROUP TOPIC_ID CONSUMERS COUNT");
    group = arguments[3], wanted = number_argument("COUNT", arguments[6]);
    for (int place = 0; place < 16; place++) sscanf(arguments[4] + 2 * place, "%2hhx", &topic[place]);
    size_t size = number_argument("CONSUMERS", arguments[5]);
    struct member *members = calloc(size, sizeof *members);
    if (!members) fail("no memory for %zu consumers", size);
    int poller = epoll_create1(0);
    for (size_t place = 0; place < size; place++) {
        members[place].connection = connect_to(arguments[1], arguments[2]);
        struct epoll_event event = {.events = EPOLLIN, .data.ptr = &members[place]};
        if (epoll_ctl(poller, EPOLL_CTL_ADD, members[place].connection, &event)) fail("epoll_ctl: %s", strerror(errno));
    }
    uint64_t began = now_nanoseconds(), progress = began;
    for (size_t place = 0; place < size; place++) fetch(&members[place], NULL, 0);
    for (struct epoll_event event; size;) {
        uint64_t before = acquired;
        if (epoll_wait(poller, &event, 1, PATIENCE_MILLISECONDS) == 1) size -= (size_t)serve(event.data.ptr);
        if (acquired > before) progress = now_nanoseconds();
        if ((now_nanoseconds() - progress) / 1000000 > PATIENCE_MILLISECONDS) fail("no more records arrive");
    }
    printf("{\"count\": %lu, \"per_s\": %.0f, \"repeated\": %lu, \"fetches\": %lu}\n", (unsigned long)acquired,
           (double)acquired * 1e9 / (double)(now_nanoseconds() - began), (unsigned long)repeated,
           (unsigned long)fetches);
    return 0;
}

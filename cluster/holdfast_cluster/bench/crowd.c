// Many connections that do next to nothing. Prints an empty line when all are open, and exits when stdin closes.
// Usage: crowd HOST PORT CONNECTIONS [TOPIC PARTITIONS]
//
// Without a topic the connections are silent; one that the broker closes is opened again. With a topic, each is a
// consumer at the end of empty partitions. As in librdkafka, each fetch waits 500 ms and begins with another partition.
#include <sys/epoll.h>
#include <sys/resource.h>

#include "common.h"

enum { WAIT_MILLISECONDS = 500, MOST_PARTITIONS = 1000, BUFFER = 64 * 1024 };

struct member {
    int connection;
    size_t fetches;
    // Number of bytes of the current answer that have arrived.
    size_t received;
};

static const char *host, *port, *topic;
static size_t partitions, answers, reopened;
static int poller;
static uint8_t buffer[BUFFER];

static uint8_t *number(uint8_t *at, uint64_t value, int bytes) {
    while (bytes--) *at++ = (uint8_t)(value >> (8 * bytes));
    return at;
}

// Sends a Fetch request, version 4.
static void fetch(struct member *member) {
    uint8_t *at = number(number(buffer + 4, 1, 2), 4, 2);
    at = number(number(at, ++member->fetches, 4), 0, 2);  // correlation id, empty client id
    at = number(number(at, UINT32_MAX, 4), WAIT_MILLISECONDS, 4);  // no replica
    at = number(number(number(at, 1, 4), 50 << 20, 4), 0, 1);  // fewest and most bytes, isolation level
    at = number(number(at, 1, 4), strlen(topic), 2);
    at = number((uint8_t *)stpcpy((char *)at, topic), partitions, 4);
    for (size_t place = 0; place < partitions; place++) {
        at = number(number(number(at, (place + member->fetches) % partitions, 4), 0, 8), 1 << 20, 4);
    }
    number(buffer, (uint64_t)(at - buffer - 4), 4);
    if (send(member->connection, buffer, (size_t)(at - buffer), MSG_NOSIGNAL) != at - buffer) {
        fail("send: %s", strerror(errno));
    }
}

static void watch(int descriptor, struct member *member) {
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = member};
    if (epoll_ctl(poller, EPOLL_CTL_ADD, descriptor, &event)) fail("epoll_ctl: %s", strerror(errno));
}

static void join(struct member *member) {
    member->connection = connect_to(host, port);
    watch(member->connection, member);
    if (topic) fetch(member);
}

static void serve(struct member *member) {
    if (!topic) {
        close(member->connection);
        reopened++;
        join(member);
        return;
    }
    ssize_t count = recv(member->connection, buffer, sizeof buffer, 0);
    if (count <= 0) fail("the broker closed the connection of a consumer");
    size_t head = 22 + strlen(topic), error = head + 4;
    if (!member->received && (size_t)count > error + 1 && buffer[error + 1]) {
        fail("a fetch was answered with error %d", buffer[error + 1]);
    }
    member->received += (size_t)count;
    if (member->received < head + 30 * partitions) return;
    member->received = 0;
    answers++;
    fetch(member);
}

int main(int count, char **arguments) {
    if (count != 4 && count != 6) fail("usage: crowd HOST PORT CONNECTIONS [TOPIC PARTITIONS]");
    host = arguments[1], port = arguments[2], topic = arguments[4];
    size_t size = number_argument("CONNECTIONS", arguments[3]);
    if (topic) partitions = number_argument("PARTITIONS", arguments[5]);
    if (topic && (partitions > MOST_PARTITIONS || strlen(topic) > 249)) fail("too many partitions, or too long a name");
    struct rlimit files = {size + 16, size + 16};
    if (setrlimit(RLIMIT_NOFILE, &files)) fail("%zu open files: %s", size + 16, strerror(errno));
    struct member *members = calloc(size, sizeof *members);
    if (!members) fail("no memory for %zu connections", size);
    poller = epoll_create1(0);
    watch(STDIN_FILENO, NULL);
    for (size_t place = 0; place < size; place++) {
        join(&members[place]);
        // Independent clients do not begin at the same moment.
        usleep((useconds_t)(WAIT_MILLISECONDS * 1000 / size));
    }
    puts("");
    fflush(stdout);
    uint64_t began = now_nanoseconds();
    for (struct epoll_event event;;) {
        if (epoll_wait(poller, &event, 1, -1) < 1) continue;
        if (!event.data.ptr) break;
        serve(event.data.ptr);
    }
    double seconds = (double)(now_nanoseconds() - began) / 1e9;
    printf("{\"fetches_per_s\": %.0f, \"reopened\": %zu}\n", (double)answers / seconds, reopened);
    return 0;
}

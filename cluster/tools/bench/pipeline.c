// Throughput with many small requests in flight on one connection: one record per request.
// Usage: pipeline HOST PORT TOPIC BYTES RECORDS WINDOW
#include "protocol.h"

#include <poll.h>

struct pipeline {
    struct produce_request request;
    int connection;
    size_t records, window, sent, acknowledged;
    /// Encoded requests that the kernel has not taken yet. There is room for `window` of them.
    uint8_t *out;
    size_t out_from, out_to;
    uint8_t *in;
    size_t in_count, in_room;
};

/// Fills the window with further requests and sends as much as the kernel takes. Waits until a sixteenth of the window
/// is free, because a system call for every record would take too much of the machine's time.
static void push(struct pipeline *p) {
    size_t room = p->window - (p->sent - p->acknowledged);
    if (p->out_from == p->out_to && (room > p->window / 16 || p->sent == p->acknowledged)) {
        p->out_from = p->out_to = 0;
        while (p->sent < p->records && p->sent - p->acknowledged < p->window) {
            memcpy(p->out + p->out_to, p->request.bytes, p->request.count);
            set_correlation(p->out + p->out_to, (uint32_t)p->sent++);
            p->out_to += p->request.count;
        }
    }
    if (p->out_from == p->out_to) return;
    ssize_t taken = send(p->connection, p->out + p->out_from, p->out_to - p->out_from, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (taken < 0 && errno != EAGAIN) fail("send: %s", strerror(errno));
    if (taken > 0) p->out_from += (size_t)taken;
}

/// Reads the bytes that have arrived and checks each complete response.
static void pull(struct pipeline *p) {
    ssize_t received = recv(p->connection, p->in + p->in_count, p->in_room - p->in_count, MSG_DONTWAIT);
    if (received == 0) fail("the broker closed the connection");
    if (received < 0) {
        if (errno == EAGAIN) return;
        fail("receive: %s", strerror(errno));
    }
    p->in_count += (size_t)received;
    size_t at = 0;
    for (size_t size; (size = whole_response(&p->request, p->in + at, p->in_count - at)); at += size) {
        check_response(&p->request, p->in + at, (uint32_t)p->acknowledged++);
    }
    memmove(p->in, p->in + at, p->in_count - at);
    p->in_count -= at;
}

static void run(struct pipeline *p) {
    while (p->acknowledged < p->records) {
        push(p);
        short wanted = POLLIN | (p->out_from < p->out_to ? POLLOUT : 0);
        struct pollfd poller = {.fd = p->connection, .events = wanted};
        int ready = poll(&poller, 1, 30000);
        if (ready < 0) fail("poll: %s", strerror(errno));
        if (ready == 0) fail("no answer for 30 s after %zu records", p->acknowledged);
        if (poller.revents & ~POLLOUT) pull(p);
    }
}

int main(int count, char **arguments) {
    if (count != 7) fail("usage: pipeline HOST PORT TOPIC BYTES RECORDS WINDOW");
    struct pipeline p = {.request = make_produce_request(arguments[3], number_argument("BYTES", arguments[4]))};
    p.window = number_argument("WINDOW", arguments[6]);
    p.in_room = p.window * p.request.response_count;
    p.out = malloc(p.window * p.request.count);
    p.in = malloc(p.in_room);
    if (!p.out || !p.in) fail("no memory for a window of %zu", p.window);
    p.connection = connect_to(arguments[1], arguments[2]);
    size_t records = number_argument("RECORDS", arguments[5]);
    p.records = records / 10 + 1;
    run(&p);
    p.records += records;
    clock_t busy_before = clock();
    uint64_t began = now_nanoseconds();
    run(&p);
    double seconds = (double)(now_nanoseconds() - began) / 1e9;
    double busy_percent = 100.0 * (double)(clock() - busy_before) / CLOCKS_PER_SEC / seconds;
    printf("{\"records\": %zu, \"seconds\": %.3f, \"records_per_s\": %.0f, \"sent_bytes\": %zu, \"sent\": %zu, "
           "\"busy_percent\": %.2f}\n",
           records, seconds, (double)records / seconds, p.sent * p.request.count, p.sent, busy_percent);
    return 0;
}

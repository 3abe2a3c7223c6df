// Throughput of many connections that each have one record in flight.
// Usage: clients HOST PORT TOPIC BYTES RECORDS CONNECTIONS
#include "protocol.h"

#include <sys/epoll.h>

struct client {
    int connection;
    uint32_t round;
    /// Bytes of the response that have arrived.
    uint8_t *response;
    size_t received;
};

static struct produce_request request;
static int poller;

static void send_request(struct client *client) {
    set_correlation(request.bytes, client->round);
    if (send(client->connection, request.bytes, request.count, MSG_NOSIGNAL) != (ssize_t)request.count) {
        fail("send: %s", strerror(errno));
    }
}

/// Reads from the socket. If that completes a response, sends the next request and returns 1.
static int serve(struct client *client) {
    ssize_t count =
        recv(client->connection, client->response + client->received, request.response_count - client->received, 0);
    if (count <= 0) fail("the broker closed the connection");
    client->received += (size_t)count;
    if (!whole_response(&request, client->response, client->received)) return 0;
    check_response(&request, client->response, client->round++);
    client->received = 0;
    send_request(client);
    return 1;
}

static size_t run(size_t records) {
    size_t acknowledged = 0;
    for (struct epoll_event events[256]; acknowledged < records;) {
        int ready = epoll_wait(poller, events, 256, 30000);
        if (ready <= 0) fail("no response for 30 s after %zu records", acknowledged);
        for (int place = 0; place < ready; place++) acknowledged += (size_t)serve(events[place].data.ptr);
    }
    return acknowledged;
}

int main(int count, char **arguments) {
    if (count != 7) fail("usage: clients HOST PORT TOPIC BYTES RECORDS CONNECTIONS");
    request = make_produce_request(arguments[3], number_argument("BYTES", arguments[4]));
    size_t records = number_argument("RECORDS", arguments[5]), size = number_argument("CONNECTIONS", arguments[6]);
    poller = epoll_create1(0);
    for (size_t place = 0; place < size; place++) {
        struct client *client = calloc(1, sizeof *client);
        if (!client || !(client->response = malloc(request.response_count))) fail("no memory for %zu clients", size);
        client->connection = connect_to(arguments[1], arguments[2]);
        struct epoll_event event = {.events = EPOLLIN, .data.ptr = client};
        if (epoll_ctl(poller, EPOLL_CTL_ADD, client->connection, &event)) fail("epoll_ctl: %s", strerror(errno));
        send_request(client);
    }
    run(records / 10);
    uint64_t began = now_nanoseconds();
    records = run(records);
    double seconds = (double)(now_nanoseconds() - began) / 1e9;
    printf("{\"records\": %zu, \"seconds\": %.3f, \"records_per_s\": %.0f}\n", records, seconds,
           (double)records / seconds);
    return 0;
}

// The load generator: one message per request, each acknowledged. It is compiled once for each protocol (protocol.h).
// Usage: PROTOCOL-load HOST PORT TOPIC BYTES NAME=NUMBER …
//
//   count, ms     Length of the measurement, in messages or milliseconds. A tenth more comes first, to warm up.
//   connections   Number of connections; default 1.
//   window        Most messages in flight on each connection; default 1.
//   rate          Messages per second of all connections together; needs ms. The default is as many as possible.
//   consumer      Port of a consumer (consumer.h). Latency then ends when a message arrives there. It needs a rate,
//                 one connection, and an empty topic or queue.
//   pause         If 1, prints an empty line after the warm-up. After each line it waits for one on standard input.
//
// With a rate, latency counts from the planned send time. So a stall counts for all messages that it holds up, and not
// only for those in flight (coordinated omission).
#define _GNU_SOURCE
#include "consumer.h"

#include <sys/epoll.h>
#include <sys/timerfd.h>

enum { INPUT_BYTES = 1 << 16, EVENTS = 256, TIMEOUT_MILLISECONDS = 30000 };
/// Shortest time between two planned sends. A system call for each message would take a core away from the broker.
enum { TICK_NANOSECONDS = 100000 };
/// Latency of a message that the broker has refused, or that was never sent.
#define NEVER (TIMEOUT_MILLISECONDS * UINT64_C(1000000))

struct link {
    int socket, waits_for_room;
    /// Messages have the numbers 0 to `sent` - 1. All below `oldest` are answered. Later ones may be, too.
    uint64_t sent, oldest;
    /// Time from which the latency of a message counts, by its number modulo the window; 0 once it is answered.
    uint64_t *since;
    /// Place of this connection's next message in the plan of a fixed rate.
    uint64_t planned;
    /// Encoded requests that the kernel has not taken yet. There is room for a window of them.
    uint8_t *out;
    size_t out_from, out_to, in_count;
    uint8_t in[INPUT_BYTES];
};

static uint64_t message_count, milliseconds, connections = 1, window = 1, rate, consumer_port, pauses;
static struct produce_request request;
static struct link *links;
static struct consumer consumer;
static int poller, timer;
static uint64_t *samples, sample_room;
/// The warm-up or the measurement. It sends until it has sent `count` messages, or until `deadline`.
static struct phase {
    uint64_t began, deadline, count, sent, answered, refused, sampled;
} phase;

static void add_sample(uint64_t nanoseconds) {
    if (phase.sampled == sample_room) {
        sample_room = 2 * sample_room + (1 << 20);
        if (!(samples = realloc(samples, sample_room * sizeof *samples))) fail("no memory for the samples");
    }
    samples[phase.sampled++] = nanoseconds;
}

static void watch(int operation, int descriptor, uint32_t events, void *owner) {
    struct epoll_event event = {.events = events, .data.ptr = owner};
    if (epoll_ctl(poller, operation, descriptor, &event)) fail("epoll_ctl: %s", strerror(errno));
}

static uint64_t planned_time(uint64_t place) { return phase.began + place * 1000000000u / rate; }

static int is_sending(uint64_t now) { return phase.sent < phase.count && now < phase.deadline; }

/// Encodes the requests that are due. Waits until a sixteenth of the window is free, to save system calls.
static void fill(struct link *link, uint64_t now) {
    link->out_from = link->out_to = 0;
    if (window - (link->sent - link->oldest) <= window / 16) return;
    while (is_sending(now) && link->sent - link->oldest < window) {
        uint64_t since = rate ? planned_time(link->planned) : now;
        if (since > now || (rate && link->planned >= phase.count)) return;
        memcpy(link->out + link->out_to, request.bytes, request.count);
        set_number(link->out + link->out_to, link->socket, link->sent);
        link->out_to += request.count;
        link->since[link->sent++ % window] = since;
        link->planned += connections;
        phase.sent++;
    }
}

/// Sends as much as the plan, the window and the kernel allow.
static void push(struct link *link) {
    if (link->out_from == link->out_to) fill(link, now_nanoseconds());
    size_t count = link->out_to - link->out_from;
    if (!count) return;
    ssize_t taken = send(link->socket, link->out + link->out_from, count, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (taken < 0 && errno != EAGAIN) fail("send: %s", strerror(errno));
    if (taken > 0) link->out_from += (size_t)taken;
    int waits = link->out_from < link->out_to;
    if (waits != link->waits_for_room) watch(EPOLL_CTL_MOD, link->socket, EPOLLIN | (waits ? EPOLLOUT : 0), link);
    link->waits_for_room = waits;
}

static void settle(struct link *link, struct response response, uint64_t now) {
    if (response.number < link->oldest || response.number >= link->sent) {
        fail("a response to message %zu, which is not in flight", (size_t)response.number);
    }
    if (response.kind == BUSY && (message_count || consumer_port)) fail("the broker is busy and has refused a message");
    for (uint64_t one = response.kind == STORED_UP_TO ? link->oldest : response.number; one <= response.number; one++) {
        uint64_t *since = &link->since[one % window];
        if (!*since) continue;
        if (!consumer_port) add_sample(response.kind == BUSY ? NEVER : now - *since);
        *since = 0;
        phase.answered++;
        phase.refused += response.kind == BUSY;
    }
    while (link->oldest < link->sent && !link->since[link->oldest % window]) link->oldest++;
}

/// Reads the bytes that have arrived and handles each complete response.
static void pull(struct link *link) {
    if (link->in_count == INPUT_BYTES) fail("a response is too long for an acknowledgement");
    ssize_t count = recv(link->socket, link->in + link->in_count, INPUT_BYTES - link->in_count, MSG_DONTWAIT);
    if (count < 0 && errno == EAGAIN) return;
    if (count <= 0) fail("receive: %s", count ? strerror(errno) : "the broker closed the connection");
    link->in_count += (size_t)count;
    uint64_t now = now_nanoseconds();
    size_t at = 0;
    for (struct response one; (one = read_response(&request, link->in + at, link->in_count - at)).size;) {
        if (one.kind != OTHER) settle(link, one, now);
        at += one.size;
    }
    memmove(link->in, link->in + at, link->in_count -= at);
}

/// Reads the consumer's messages. They arrive in the order of the plan, so their place tells the planned time.
static void consume(void) {
    size_t room = sizeof consumer.in - consumer.in_count, at = 0;
    if (!room) fail("a response is too long for the consumer");
    ssize_t count = recv(consumer.socket, consumer.in + consumer.in_count, room, 0);
    if (count <= 0) fail("receive: %s", count ? strerror(errno) : "the broker closed the consumer's connection");
    consumer.in_count += (size_t)count;
    uint64_t now = now_nanoseconds(), before = consumer.received;
    for (size_t size; (size = read_delivery(&consumer, consumer.in + at, consumer.in_count - at));) at += size;
    if (at) memmove(consumer.in, consumer.in + at, consumer.in_count -= at);
    if (consumer.received > links->sent) fail("the consumer has received more messages than were sent");
    for (; before < consumer.received; before++) add_sample(now - planned_time(phase.sampled));
    if (now > phase.deadline + NEVER) fail("the consumer lacks messages after %d s", TIMEOUT_MILLISECONDS / 1000);
}

/// Sends on all connections, and sets the timer for the next planned message.
static void tick(void) {
    uint64_t now = now_nanoseconds(), next = 0;
    for (uint64_t i = 0; i < connections; i++) push(&links[i]);
    if (rate && is_sending(now)) {
        next = planned_time((now - phase.began) * rate / 1000000000u + 1);
        if (next < now + TICK_NANOSECONDS) next = now + TICK_NANOSECONDS;
    }
    struct itimerspec when = {.it_value = {(time_t)(next / 1000000000u), (long)(next % 1000000000u)}};
    if (timerfd_settime(timer, TFD_TIMER_ABSTIME, &when, NULL)) fail("timerfd_settime: %s", strerror(errno));
}

/// Runs one phase of `count` messages, or of `nanoseconds` if that is not 0. Returns when none is in flight.
static void run(uint64_t count, uint64_t nanoseconds) {
    phase = (struct phase){.began = now_nanoseconds(), .deadline = UINT64_MAX, .count = count};
    if (nanoseconds) {
        phase.count = rate ? (rate * nanoseconds + 999999999u) / 1000000000u : UINT64_MAX;
        // A broker that is behind the plan gets one more second.
        phase.deadline = phase.began + nanoseconds + (rate ? 1000000000u : 0);
    }
    for (uint64_t i = 0; i < connections; i++) links[i].planned = i;
    tick();
    while (phase.answered < phase.sent || phase.sampled < phase.sent || is_sending(now_nanoseconds())) {
        struct epoll_event events[EVENTS];
        int ready = epoll_wait(poller, events, EVENTS, TIMEOUT_MILLISECONDS);
        if (ready < 0 && errno != EINTR) fail("epoll_wait: %s", strerror(errno));
        if (ready == 0) fail("no response for %d s", TIMEOUT_MILLISECONDS / 1000);
        for (int i = 0; i < ready; i++) {
            void *owner = events[i].data.ptr;
            if (!owner) {
                tick();
            } else if (owner == &consumer) {
                consume();
            } else {
                if (events[i].events & ~EPOLLOUT) pull(owner);
                push(owner);
            }
        }
    }
    while (rate && phase.sampled < phase.count) add_sample(NEVER);
}

static void set_option(char *text) {
    const char *name = strsep(&text, "=");
    const char *names[] = {"count", "ms", "connections", "window", "rate", "consumer", "pause"};
    uint64_t *values[] = {&message_count, &milliseconds, &connections, &window, &rate, &consumer_port, &pauses};
    for (size_t i = 0; text && i < sizeof names / sizeof *names; i++) {
        if (strcmp(name, names[i])) continue;
        *values[i] = number_argument(name, text);
        return;
    }
    fail("'%s' is no option with a number; see load.c", name);
}

static void open_links(const char *host, const char *port) {
    poller = epoll_create1(0);
    timer = timerfd_create(CLOCK_MONOTONIC, 0);
    watch(EPOLL_CTL_ADD, timer, EPOLLIN, NULL);
    if (!(links = calloc(connections, sizeof *links))) fail("no memory for the connections");
    for (struct link *link = links; link < links + connections; link++) {
        link->since = calloc(window, sizeof *link->since);
        link->out = calloc(window, request.count);
        if (!link->since || !link->out) fail("no memory for the window");
        link->socket = open_producer(host, port);
        watch(EPOLL_CTL_ADD, link->socket, EPOLLIN, link);
    }
}

static void start_consumer(const char *host, const char *topic) {
    if (!rate || connections > 1) fail("a consumer needs a rate and one connection");
    char port[24];
    snprintf(port, sizeof port, "%zu", (size_t)consumer_port);
    consumer.topic = topic;
    open_consumer(&consumer, host, port);
    watch(EPOLL_CTL_ADD, consumer.socket, EPOLLIN, &consumer);
}

/// Lets the caller look at the broker while all connections are open and idle.
static void wait_for_caller(void) {
    fflush(stdout);
    getchar();
}

int main(int count, char **words) {
    for (int i = 5; i < count; i++) set_option(words[i]);
    if (!message_count == !milliseconds || (rate && !milliseconds)) {
        fail("usage: %s HOST PORT TOPIC BYTES (count=N | ms=N [rate=N]) [connections=N] [window=N]", words[0]);
    }
    request = make_produce_request(words[3], number_argument("BYTES", words[4]));
    open_links(words[1], words[2]);
    if (consumer_port) start_consumer(words[1], words[3]);
    run(message_count / 10 + 1, milliseconds * 100000);
    size_t warm_up = phase.sent;
    if (pauses) {
        puts("");
        wait_for_caller();
    }
    clock_t busy_before = clock();
    run(message_count, milliseconds * 1000000);
    double seconds = (double)(now_nanoseconds() - phase.began) / 1e9;
    double busy_percent = 100.0 * (double)(clock() - busy_before) / CLOCKS_PER_SEC / seconds;
    size_t records = phase.answered - phase.refused, sent = warm_up + phase.sent;
    if (!phase.sampled) fail("the time was too short for one message");
    double median = percentile_microseconds(samples, phase.sampled, 0.5);
    double p99 = percentile_microseconds(samples, phase.sampled, 0.99);
    double p999 = percentile_microseconds(samples, phase.sampled, 0.999);
    printf("{\"records\": %zu, \"seconds\": %.3f, \"records_per_s\": %.0f, \"median_us\": %.1f, \"p99_us\": %.1f, "
           "\"p999_us\": %.1f, \"worst_us\": %.1f, \"missed\": %zu, \"sent\": %zu, \"sent_bytes\": %zu, "
           "\"busy_percent\": %.2f}\n",
           records, seconds, (double)records / seconds, median, p99, p999, (double)samples[phase.sampled - 1] / 1000.0,
           (size_t)phase.sampled - records, sent, sent * request.count, busy_percent);
    if (pauses) wait_for_caller();
    return 0;
}

// The baseline: the least that three replicas on this machine can cost. It has no threads, and parses nothing.
// Usage: baseline DIRECTORY ack|disk|bulk MILLISECONDS
//
//   ack    A client, a leader and two followers are four processes on loopback. The client has 1 KB in flight. Each
//          node writes it directly to a prepared file, and syncs. The leader answers after itself and one follower.
//   disk   One process writes and syncs these records, without a network.
//   bulk   Three processes each write to a prepared file, and sync after each MiB.
#define _GNU_SOURCE
#include "common.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/wait.h>

enum { NODES = 3, RECORD_BYTES = 1024, BLOCK_BYTES = 4096, BULK_BYTES = 1 << 20, FILE_BYTES = 64 << 20 };
enum { MOST_SAMPLES = 1 << 20 };

/// Both ends of a TCP connection. The caller sends records, and the node answers each with one byte.
struct link { int caller, node; };

static uint8_t buffer[BULK_BYTES] __attribute__((aligned(BLOCK_BYTES)));
static uint64_t samples[MOST_SAMPLES];

static void write_at(int file, size_t count, uint64_t position) {
    if (pwrite(file, buffer, count, (off_t)(position % FILE_BYTES)) != (ssize_t)count) {
        fail("write: %s", strerror(errno));
    }
}

static void sync_file(int file) {
    if (fdatasync(file)) fail("fdatasync: %s", strerror(errno));
}

/// Returns a filled file without a name. Overwriting it changes no metadata, so a sync needs no journal.
static int prepare_file(const char *directory, int flags) {
    char path[4096];
    snprintf(path, sizeof path, "%s/baseline-XXXXXX", directory);
    int file = mkostemp(path, flags);
    if (file < 0 || unlink(path)) fail("%s: %s", path, strerror(errno));
    for (uint64_t position = 0; position < FILE_BYTES; position += BULK_BYTES) write_at(file, BULK_BYTES, position);
    sync_file(file);
    return file;
}

/// Starts a process. Returns 1 in the new process, and 0 in this one.
static int is_new_process(void) {
    pid_t child = fork();
    if (child < 0) fail("fork: %s", strerror(errno));
    return child == 0;
}

static void wait_for_processes(void) {
    for (int status; wait(&status) > 0;) {
        if (status) fail("a process of the baseline has failed");
    }
}

static struct link open_link(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    if (bind(listener, (struct sockaddr *)&address, size) || listen(listener, 1) ||
        getsockname(listener, (struct sockaddr *)&address, &size)) {
        fail("listen: %s", strerror(errno));
    }
    char port[8];
    snprintf(port, sizeof port, "%d", ntohs(address.sin_port));
    struct link link = {.caller = connect_to("127.0.0.1", port)};
    if ((link.node = accept(listener, NULL, NULL)) < 0) fail("accept: %s", strerror(errno));
    close(listener);
    setsockopt(link.node, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    // All processes share all sockets, so the death of one closes nothing. The others end after this time.
    struct timeval patience = {.tv_sec = 30};
    setsockopt(link.caller, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    setsockopt(link.node, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    return link;
}

/// Returns 0 when the caller has sent its last record.
static int receive_record(int socket) { return recv(socket, buffer, RECORD_BYTES, MSG_WAITALL) == RECORD_BYTES; }

/// Writes and syncs the block that has the record with this number.
static void store_record(int file, uint64_t number) {
    write_at(file, BLOCK_BYTES, number * RECORD_BYTES / BLOCK_BYTES * BLOCK_BYTES);
    sync_file(file);
}

__attribute__((noreturn)) static void follow(int leader, int file) {
    for (uint64_t number = 0; receive_record(leader); number++) {
        store_record(file, number);
        send_all(leader, "", 1);
    }
    exit(0);
}

__attribute__((noreturn)) static void lead(int client, int first, int second, int file) {
    struct pollfd followers[] = {{.fd = first, .events = POLLIN}, {.fd = second, .events = POLLIN}};
    uint64_t synced[] = {0, 0};
    for (uint64_t number = 0; receive_record(client); number++) {
        for (int i = 0; i < 2; i++) send_all(followers[i].fd, buffer, RECORD_BYTES);
        store_record(file, number);
        while (synced[0] <= number && synced[1] <= number) {
            if (poll(followers, 2, 30000) < 1) fail("no follower answers");
            for (int i = 0; i < 2; i++) {
                uint8_t answers[64];
                ssize_t count = followers[i].revents ? recv(followers[i].fd, answers, sizeof answers, 0) : 0;
                if (count < 0) fail("receive: %s", strerror(errno));
                synced[i] += (uint64_t)count;
            }
        }
        send_all(client, "", 1);
    }
    for (int i = 0; i < 2; i++) shutdown(followers[i].fd, SHUT_WR);
    exit(0);
}

static void print_samples(size_t count) {
    printf("{\"records\": %zu, \"median_us\": %.1f, \"p99_us\": %.1f, \"p999_us\": %.1f}\n", count,
           percentile_microseconds(samples, count, 0.5), percentile_microseconds(samples, count, 0.99),
           percentile_microseconds(samples, count, 0.999));
}

static void measure_disk(const char *directory, uint64_t nanoseconds) {
    int file = prepare_file(directory, O_DIRECT);
    size_t count = 0;
    for (uint64_t sent = now_nanoseconds(), end = sent + nanoseconds; sent < end && count < MOST_SAMPLES; count++) {
        store_record(file, count);
        samples[count] = now_nanoseconds() - sent;
        sent += samples[count];
    }
    print_samples(count);
}

static void measure_acks(const char *directory, uint64_t nanoseconds) {
    struct link links[NODES];
    for (int node = 0; node < NODES; node++) links[node] = open_link();
    for (int node = 0; node < NODES; node++) {
        int file = prepare_file(directory, O_DIRECT);
        if (!is_new_process()) continue;
        if (node == 0) lead(links[0].node, links[1].caller, links[2].caller, file);
        follow(links[node].node, file);
    }
    size_t count = 0;
    for (uint64_t sent = now_nanoseconds(), end = sent + nanoseconds; sent < end && count < MOST_SAMPLES; count++) {
        send_all(links[0].caller, buffer, RECORD_BYTES);
        if (recv(links[0].caller, buffer, 1, 0) != 1) fail("the leader does not answer");
        samples[count] = now_nanoseconds() - sent;
        sent += samples[count];
    }
    shutdown(links[0].caller, SHUT_WR);
    wait_for_processes();
    print_samples(count);
}

/// The rate is that of one file, which is the rate of a producer with three replicas.
static void measure_bulk(const char *directory, uint64_t nanoseconds) {
    int files[NODES];
    for (int node = 0; node < NODES; node++) files[node] = prepare_file(directory, 0);
    int node = is_new_process() ? 1 : is_new_process() ? 2 : 0;
    uint64_t began = now_nanoseconds(), written = 0;
    for (; now_nanoseconds() < began + nanoseconds; written += BULK_BYTES) {
        write_at(files[node], BULK_BYTES, written);
        sync_file(files[node]);
    }
    if (node) exit(0);
    printf("{\"mb_per_s\": %.1f}\n", (double)written * 1000 / (double)(now_nanoseconds() - began));
    wait_for_processes();
}

int main(int count, char **words) {
    const char *kinds[] = {"ack", "disk", "bulk"};
    void (*measures[])(const char *, uint64_t) = {measure_acks, measure_disk, measure_bulk};
    memset(buffer, 'x', sizeof buffer);
    for (size_t i = 0; count == 4 && i < sizeof kinds / sizeof *kinds; i++) {
        if (strcmp(words[2], kinds[i])) continue;
        measures[i](words[1], number_argument("MILLISECONDS", words[3]) * 1000000);
        return 0;
    }
    fail("usage: baseline DIRECTORY ack|disk|bulk MILLISECONDS");
}

// Code that the benchmark programs share: time, samples, sockets. Each program prints one line of JSON.
#ifndef BENCH_COMMON_H
#define BENCH_COMMON_H

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

__attribute__((noreturn, format(printf, 1, 2))) static inline void fail(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputc('\n', stderr);
    exit(1);
}

static inline uint64_t now_nanoseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static inline uint8_t *put_big_endian(uint8_t *at, uint64_t value, int bytes) {
    for (int shift = 8 * (bytes - 1); shift >= 0; shift -= 8) *at++ = (uint8_t)(value >> shift);
    return at;
}

static inline uint64_t get_big_endian(const uint8_t *at, int bytes) {
    uint64_t value = 0;
    while (bytes--) value = value << 8 | *at++;
    return value;
}

/// Parses a positive whole number. If it is none, terminates the program with an error that names the argument.
static inline uint64_t number_argument(const char *name, const char *text) {
    char *end = NULL;
    errno = 0;
    unsigned long long value = strtoull(text, &end, 10);
    if (errno || *text == 0 || *end || value == 0) fail("%s: '%s' is not a positive number", name, text);
    return value;
}

static inline int compare_u64(const void *left, const void *right) {
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

/// Percentile of the samples, in microseconds; `share` is between 0 and 1. Sorts the samples.
static inline double percentile_microseconds(uint64_t *nanoseconds, size_t count, double share) {
    qsort(nanoseconds, count, sizeof *nanoseconds, compare_u64);
    size_t index = (size_t)(share * (double)(count - 1) + 0.5);
    return (double)nanoseconds[index] / 1000.0;
}

/// Connects to a numeric IPv4 address, without delay for small writes.
static inline int connect_to(const char *host, const char *port) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)number_argument("port", port))};
    if (inet_pton(AF_INET, host, &address.sin_addr) != 1) fail("'%s' is not an IPv4 address", host);
    int connection = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    if (connection < 0) fail("socket: %s", strerror(errno));
    if (connect(connection, (struct sockaddr *)&address, sizeof address)) {
        fail("connect to %s:%s: %s", host, port, strerror(errno));
    }
    setsockopt(connection, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    return connection;
}

/// Sends all bytes on a socket that blocks.
static inline void send_all(int socket, const void *bytes, size_t count) {
    if (send(socket, bytes, count, MSG_NOSIGNAL) != (ssize_t)count) fail("send: %s", strerror(errno));
}

/// Writes `value` as `count` decimal digits.
static inline void put_digits(uint8_t *at, uint64_t value, int count) {
    for (; count--; value /= 10) at[count] = (uint8_t)('0' + value % 10);
}

/// A response of a broker to load.c.
struct response {
    /// Size in bytes; 0 if only a part has arrived.
    size_t size;
    /// Outcome of the message `number`. STORED_UP_TO also covers all earlier ones, and OTHER is about no message.
    enum { OTHER, STORED, STORED_UP_TO, BUSY } kind;
    uint64_t number;
};

/// The user as whom a program logs in. The variables BENCH_USER and BENCH_PASSWORD set it; else `user` is NULL.
struct login { const char *user, *password; };

enum { PLAIN_BYTES = 256 };

static inline struct login given_login(void) {
    struct login login = {getenv("BENCH_USER"), getenv("BENCH_PASSWORD")};
    if (login.user && !login.password) fail("BENCH_USER needs BENCH_PASSWORD");
    return login;
}

/// Writes the message of SASL PLAIN behind its length of 4 bytes. Both take at most PLAIN_BYTES.
static inline uint8_t *put_plain(uint8_t *at, struct login login) {
    int count = snprintf((char *)at + 4, PLAIN_BYTES - 4, "%c%s%c%s", 0, login.user, 0, login.password);
    if (count < 0 || count >= PLAIN_BYTES - 4) fail("the user or the password is too long");
    return put_big_endian(at, (uint64_t)count, 4) + count;
}

enum { ID_BYTES = 32 };

/// Whether each message gets an id of its own. The variable BENCH_IDS turns this on.
static inline int has_ids(void) {
    static int known = -1;
    return known < 0 ? known = getenv("BENCH_IDS") != NULL : known;
}

/// Returns ID_BYTES characters that no earlier call has returned. They are valid until the next call.
static inline const char *next_id(void) {
    static char id[ID_BYTES + 1] = "7F00000100002A9F0000000000000000";
    for (char *digit = id + ID_BYTES - 1; ++*digit > '9'; digit--) *digit = '0';
    return id;
}

#endif

#define _GNU_SOURCE
#include "holdfast_posix.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static long checked(long result) { return result < 0 ? -errno : result; }

static void configure(int descriptor) {
    fcntl(descriptor, F_SETFD, FD_CLOEXEC);
    fcntl(descriptor, F_SETFL, O_NONBLOCK);
}

int holdfast_posix_resolve(const char *host, const char *port, bool numeric, struct holdfast_posix_address *found,
                           int capacity, const char **problem) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = numeric ? AI_NUMERICHOST : 0}, *list;
    int result = getaddrinfo(host, port, &hints, &list), count = 0;
    if (result != 0) {
        *problem = gai_strerror(result);
        return 0;
    }
    for (struct addrinfo *entry = list; entry && count < capacity; entry = entry->ai_next) {
        memcpy(found[count].storage, entry->ai_addr, entry->ai_addrlen);
        found[count++].length = entry->ai_addrlen;
    }
    freeaddrinfo(list);
    return count;
}

// An idle connection gets a probe every second, and ends after three probes without an answer.
static void keep_alive(int socket) {
    const int on = 1, seconds = 1, probes = 3;
    setsockopt(socket, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
#ifdef __APPLE__
    setsockopt(socket, IPPROTO_TCP, TCP_KEEPALIVE, &seconds, sizeof seconds);
#else
    setsockopt(socket, IPPROTO_TCP, TCP_KEEPIDLE, &seconds, sizeof seconds);
#endif
    setsockopt(socket, IPPROTO_TCP, TCP_KEEPINTVL, &seconds, sizeof seconds);
    setsockopt(socket, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
}

bool holdfast_posix_is_unreachable(int socket) {
#ifdef __linux__
    // TCP_USER_TIMEOUT would also end the connection to a live broker that applies backpressure.
    const uint32_t milliseconds = 4000;
    struct tcp_info info;
    socklen_t size = sizeof info;
    return getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
           info.tcpi_retransmits + info.tcpi_probes >= 3 && info.tcpi_last_ack_recv >= milliseconds &&
           info.tcpi_last_data_recv >= milliseconds;
#else
    return false;
#endif
}

int holdfast_posix_connect(struct holdfast_posix_address address) {
    struct sockaddr_storage target;
    memcpy(&target, address.storage, sizeof target);
    int descriptor = socket(target.ss_family, SOCK_STREAM, 0), on = 1;
    if (descriptor < 0) return -errno;
    configure(descriptor);
    setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    keep_alive(descriptor);
    if (connect(descriptor, (struct sockaddr *)&target, address.length) == 0 || errno == EINPROGRESS) return descriptor;
    int error = errno;
    close(descriptor);
    return -error;
}

int holdfast_posix_connect_result(int socket) {
    int error = 0;
    socklen_t size = sizeof error;
    return getsockopt(socket, SOL_SOCKET, SO_ERROR, &error, &size) == 0 ? -error : -errno;
}

long holdfast_posix_send(int socket, const void *bytes, size_t count) {
    return checked(send(socket, bytes, count, MSG_NOSIGNAL));
}

long holdfast_posix_read(int descriptor, void *bytes, size_t capacity) {
    return checked(read(descriptor, bytes, capacity));
}

void holdfast_posix_close(int descriptor) { close(descriptor); }

int holdfast_posix_pipe(int ends[2]) {
    if (pipe(ends) != 0) return -errno;
    configure(ends[0]);
    configure(ends[1]);
    return 0;
}

void holdfast_posix_signal(int pipe) {
    // A full pipe is readable already.
    if (write(pipe, "", 1) < 0 && errno != EAGAIN) abort();
}

int holdfast_posix_check_file(const char *path) {
    struct stat status;
    if (stat(path, &status) != 0 || access(path, R_OK) != 0) return -errno;
    return S_ISDIR(status.st_mode) ? -EISDIR : 0;
}

const char *holdfast_posix_error_text(int number) { return strerror(number); }

static int64_t nanoseconds(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return (int64_t)time.tv_sec * 1000000000 + time.tv_nsec;
}

int64_t holdfast_posix_monotonic_nanoseconds(void) { return nanoseconds(CLOCK_MONOTONIC); }
int64_t holdfast_posix_wall_nanoseconds(void) { return nanoseconds(CLOCK_REALTIME); }

uint64_t holdfast_posix_random(void) {
    uint64_t value;
    if (getentropy(&value, sizeof value) != 0) abort();
    return value;
}

int holdfast_posix_start_thread(void *(*body)(void *), void *argument) {
    sigset_t blocked, before;
    sigfillset(&blocked);
    // The application's crash handler must see the faults of this thread.
    const int faults[] = {SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV};
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) sigdelset(&blocked, faults[i]);
    pthread_sigmask(SIG_SETMASK, &blocked, &before);
    pthread_t thread;
    int error = pthread_create(&thread, NULL, body, argument);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return error ? -error : -pthread_detach(thread);
}

void holdfast_posix_name_thread(const char *name) {
#ifdef __APPLE__
    pthread_setname_np(name);
#else
    pthread_setname_np(pthread_self(), name);
#endif
}

struct holdfast_posix_mutex {
    pthread_mutex_t value;
};

struct holdfast_posix_mutex *holdfast_posix_new_mutex(void) {
    struct holdfast_posix_mutex *mutex = malloc(sizeof *mutex);
    if (!mutex || pthread_mutex_init(&mutex->value, NULL) != 0) abort();
    return mutex;
}

void holdfast_posix_free_mutex(struct holdfast_posix_mutex *mutex) {
    pthread_mutex_destroy(&mutex->value);
    free(mutex);
}

void holdfast_posix_lock(struct holdfast_posix_mutex *mutex) { pthread_mutex_lock(&mutex->value); }
void holdfast_posix_unlock(struct holdfast_posix_mutex *mutex) { pthread_mutex_unlock(&mutex->value); }

#ifndef HOLDFAST_POSIX_H
#define HOLDFAST_POSIX_H

// The system calls of HoldfastClient. Linux and macOS have all of them. A function that fails returns -errno.

#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// A socket address of any family.
struct holdfast_posix_address {
    uint64_t storage[16];
    uint32_t length;
};

/// Writes up to `capacity` addresses of `host`, and returns their number. Returns 0 and sets `problem` on failure.
/// Blocks, unless `numeric` restricts it to IP addresses.
int holdfast_posix_resolve(const char *host, const char *port, bool numeric, struct holdfast_posix_address *found,
                           int capacity, const char **problem);
/// Starts to connect, and returns the non-blocking socket.
int holdfast_posix_connect(struct holdfast_posix_address address);
/// Result of connecting: 0 or -errno.
int holdfast_posix_connect_result(int socket);
/// Whether the other machine has answered no packet for 4 s, although it has got at least three. Only Linux can tell.
bool holdfast_posix_is_unreachable(int socket);
/// Returns the number of bytes sent. Never raises SIGPIPE.
long holdfast_posix_send(int socket, const void *bytes, size_t count);
long holdfast_posix_read(int descriptor, void *bytes, size_t capacity);
void holdfast_posix_close(int descriptor);
/// Opens a non-blocking pipe. `ends[0]` is for reading.
int holdfast_posix_pipe(int ends[2]);
/// Makes the pipe readable.
void holdfast_posix_signal(int pipe);
/// Returns 0 if the file can be read.
int holdfast_posix_check_file(const char *path);
const char *holdfast_posix_error_text(int number);

int64_t holdfast_posix_monotonic_nanoseconds(void);
int64_t holdfast_posix_wall_nanoseconds(void);
uint64_t holdfast_posix_random(void);

/// Starts a detached thread that receives no asynchronous signals.
int holdfast_posix_start_thread(void *(*body)(void *), void *argument);
/// Names the calling thread, for debuggers and profilers.
void holdfast_posix_name_thread(const char *name);

struct holdfast_posix_mutex;
struct holdfast_posix_mutex *holdfast_posix_new_mutex(void);
void holdfast_posix_free_mutex(struct holdfast_posix_mutex *mutex);
void holdfast_posix_lock(struct holdfast_posix_mutex *mutex);
void holdfast_posix_unlock(struct holdfast_posix_mutex *mutex);

#endif

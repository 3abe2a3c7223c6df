#ifndef HOLDFAST_SYSTEM_H
#define HOLDFAST_SYSTEM_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

// Every function below that can fail returns a value >= 0, or the negated errno. The caller thus gets the errno of this
// call, even if a later call changes the variable. Calls interrupted by a signal are retried unless a comment says
// otherwise.

/// One of several buffers that are written with one call. It has the same layout as struct iovec.
struct holdfast_piece {
    const void *base;
    size_t length;
};

// Events and the event loop (epoll.c)

#define HOLDFAST_READABLE 1u
#define HOLDFAST_WRITABLE 2u
/// Error, or a connection closed in both directions. This event is always reported, even if not asked for.
#define HOLDFAST_BROKEN 4u
/// Edge-triggered: an event is reported again only after new activity, not for as long as the descriptor is ready.
#define HOLDFAST_EDGES 8u

struct holdfast_ready {
    uint64_t tag;
    uint32_t events;
};

int holdfast_epoll_create(void);
int holdfast_epoll_add(int epoll, int fd, uint32_t events, uint64_t tag);
int holdfast_epoll_change(int epoll, int fd, uint32_t events, uint64_t tag);
int holdfast_epoll_remove(int epoll, int fd);
/// Waits for events, at most `nanoseconds` long (negative: no limit). Returns their number; 0 after an interruption by
/// a signal.
int holdfast_epoll_wait(int epoll, struct holdfast_ready *ready, int capacity, int64_t nanoseconds);

int holdfast_eventfd(void);
int holdfast_eventfd_add(int fd);

/// Blocks `signals` in the calling thread and in all threads that it starts later. Returns a descriptor from which
/// these signals can be read.
int holdfast_signalfd(const int *signals, int count);
/// Returns the number of the next signal, or -EAGAIN if there is none.
int holdfast_signalfd_next(int fd);
int holdfast_ignore_sigpipe(void);
int holdfast_block_all_signals(void);

uint64_t holdfast_monotonic_nanoseconds(void);
int64_t holdfast_wall_milliseconds(void);
// `strptime`, which Swift does not import. `parts` is a `struct tm`.
const char *holdfast_parse_time(const char *text, const char *format, void *parts);

// Sockets (sockets.c)

struct holdfast_address {
    uint32_t length;
    /// A struct sockaddr of any family.
    uint8_t bytes[124];
};

/// Resolves `host` and `port`. With `numeric_only`, no name server is asked. On failure returns a negated errno, or
/// -10000 plus a (negative) EAI_* code; see holdfast_error_text.
int holdfast_resolve(const char *host, uint16_t port, int numeric_only, int for_listening,
    struct holdfast_address *address);
/// Writes the address as text: "127.0.0.1:9092", "[::1]:9092".
void holdfast_address_text(const struct holdfast_address *address, char *text, size_t capacity);
/// Writes the text for an errno, or for the negated result of a failed holdfast_resolve. `error` is positive.
void holdfast_error_text(int error, char *text, size_t capacity);

int holdfast_listen(const struct holdfast_address *address, int backlog);
/// Returns a socket that holds a port without listening. `holdfast_listen` can still open that port.
int holdfast_reserve(const struct holdfast_address *address);
/// Makes a listening socket refuse connections. It keeps its port, so no other socket can take that meanwhile.
int holdfast_suspend_listening(int fd);
int holdfast_resume_listening(int fd, int backlog);
/// Returns the port that the socket is bound to.
int holdfast_local_port(int fd);
/// Returns the socket of the next connection (non-blocking, close-on-exec), or -EAGAIN if there is none.
int holdfast_accept(int fd, struct holdfast_address *peer);
/// Starts to connect, without waiting. The returned socket becomes writable when the result is known.
int holdfast_connect_start(const struct holdfast_address *address);
/// Returns the result of holdfast_connect_start, or a pending error of the socket: 0 or a negated errno.
int holdfast_socket_error(int fd);
int holdfast_set_nodelay(int fd);
int holdfast_set_buffers(int fd, int send_bytes, int receive_bytes);
/// Makes the kernel close a connection whose peer is dead. It sends keep-alive probes after `idle_seconds`, and waits
/// at most `user_timeout_milliseconds` for the acknowledgement of sent data (TCP_USER_TIMEOUT).
int holdfast_set_dead_peer_detection(int fd, int idle_seconds, int user_timeout_milliseconds);
/// Makes the socket refuse further bytes while it has `bytes` that are not sent yet (TCP_NOTSENT_LOWAT).
int holdfast_set_unsent_limit(int fd, int bytes);
/// Returns the number of written bytes that the kernel has not sent yet.
int holdfast_unsent_bytes(int fd);
/// Returns the number of received bytes that wait in the kernel.
int holdfast_unread_bytes(int fd);
/// Makes a close discard the unsent bytes, and reset the connection.
int holdfast_reset_on_close(int fd);
/// Makes the kernel resend a lost packet after `microseconds` instead of 200 ms, and without backoff while few packets
/// are in flight. Linux before 6.15 does only the latter, and the result is then -ENOPROTOOPT.
int holdfast_set_fast_retransmission(int fd, int microseconds);
/// Selects the congestion control CUBIC, or Reno if this process may not use CUBIC.
int holdfast_set_loss_based_congestion_control(int fd);
/// Limits the pause between two retransmissions, or two probes of a full window. Needs Linux 6.15.
int holdfast_limit_retry_pause(int fd, int milliseconds);
/// Returns the number of retransmissions and probes in a row that the other machine has not answered. Sets
/// `milliseconds` to the time since its last packet.
int holdfast_peer_silence(int fd, uint32_t *milliseconds);
/// Returns the number of bytes read, 0 at the end of the stream, or -EAGAIN if no bytes have arrived.
ssize_t holdfast_receive(int fd, void *bytes, size_t count);
/// Sends `pieces` with one call of sendmsg. `more` tells the kernel that more data follows at once. Returns the number
/// of bytes sent, which may be lower than the total.
ssize_t holdfast_send(int fd, const struct holdfast_piece *pieces, int count, int more);
ssize_t holdfast_sendfile(int socket, int file, uint64_t offset, size_t count);
int holdfast_shutdown(int fd);
int holdfast_shutdown_writing(int fd);
int holdfast_close(int fd);
/// Waits until the descriptor is ready for `events` (HOLDFAST_READABLE, HOLDFAST_WRITABLE), and returns 1. Returns 0 if
/// that takes longer than `milliseconds`, or after an interruption by a signal.
int holdfast_poll_one(int fd, uint32_t events, int milliseconds);

// Files (files.c)

#define HOLDFAST_OPEN_READ 0
#define HOLDFAST_OPEN_READ_WRITE 1
#define HOLDFAST_OPEN_CREATE_NEW 2

struct holdfast_file_status {
    uint64_t size;
    int is_directory;
};

int holdfast_open(const char *path, int mode);
int holdfast_open_directory(const char *path);
/// Locks the file for this process, without waiting. Returns -EWOULDBLOCK if another process has the lock.
int holdfast_lock_exclusive(int fd);
ssize_t holdfast_pread(int fd, void *bytes, size_t count, uint64_t offset);
/// Reads only what is in the page cache. Returns -EOPNOTSUPP if the file system cannot tell.
ssize_t holdfast_pread_cached(int fd, void *bytes, size_t count, uint64_t offset);
/// Starts to read a range into the page cache. It is a hint, so it reports no error.
void holdfast_prefetch(int fd, uint64_t offset, uint64_t count);
/// Removes the clean pages of a range from the page cache. It is a hint, so it reports no error.
void holdfast_drop_pages(int fd, uint64_t offset, uint64_t count);
ssize_t holdfast_pwrite_pieces(int fd, const struct holdfast_piece *pieces, int count, uint64_t offset);
int holdfast_fdatasync(int fd);
int holdfast_fsync(int fd);
int holdfast_fallocate(int fd, uint64_t size);
/// Opens the same file again for writes that bypass the page cache (O_DIRECT). Returns a negated errno if the file
/// system does not support this.
int holdfast_reopen_direct(int fd);
/// Maximum number of bytes that one call of holdfast_write_zeros writes.
#define HOLDFAST_ZERO_PIECE (1u << 20)
/// Writes `length` zeros at `offset`, at most HOLDFAST_ZERO_PIECE. With O_DIRECT, both must be multiples of 4096.
ssize_t holdfast_write_zeros(int fd, uint64_t offset, size_t length);
int holdfast_ftruncate(int fd, uint64_t size);
int holdfast_status(int fd, struct holdfast_file_status *status);
/// Creation time of an open file, in nanoseconds since 1970; 0 if the system does not tell.
uint64_t holdfast_creation_time(int fd);
int holdfast_status_at(const char *path, struct holdfast_file_status *status);
/// Returns the offset of the first data at or after `offset`, or -ENXIO if there is none. Holes and reserved blocks
/// that were never written are not data.
int64_t holdfast_seek_data(int fd, uint64_t offset);
/// Returns the offset of the first hole or never written block at or after `offset`. The end of the file counts as a
/// hole.
int64_t holdfast_seek_hole(int fd, uint64_t offset);
/// Returns 1 if the block at `offset` was ever written, and 0 if not, according to the file system (FIEMAP). Sets `end`
/// to the offset up to which this result holds, at most `offset + length`.
///
/// Before the check, the kernel writes the changed pages of the file to the device. Returns the error of this write if
/// it fails, and -EOPNOTSUPP if the file system cannot tell.
int holdfast_is_written(int fd, uint64_t offset, uint64_t length, uint64_t *end);
int holdfast_mkdir(const char *path);
int holdfast_rename(const char *from, const char *to);
int holdfast_remove(const char *path);
/// Returns 1 if a directory still lists the open file, otherwise 0. The kernel answers from memory.
int holdfast_has_name(int descriptor);
struct holdfast_inode {
    uint64_t device, number;
};
int holdfast_inode_of(int descriptor, struct holdfast_inode *inode);
/// Returns 1 if the path leads to the file, and 0 if it leads to another file or to none.
int holdfast_leads_to(const char *path, struct holdfast_inode inode);
/// Like `holdfast_leads_to`, for an open file.
int holdfast_is_at(int descriptor, const char *path);
/// Makes `descriptor` refer to the file of `target`, atomically.
int holdfast_redirect(int descriptor, int target);
int holdfast_disk_space(const char *path, uint64_t *free_bytes, uint64_t *total_bytes);
/// Returns 1 if the path is on a file system in memory, 2 on an overlay, and 3 on one that is mounted without write
/// barriers. Returns 0 otherwise, also if the kernel does not tell.
int holdfast_volatile_storage(const char *path);

struct holdfast_directory;
int holdfast_directory_open(const char *path, struct holdfast_directory **directory);
/// Returns 1 and sets `name` to the next name, or returns 0 at the end. "." and ".." are left out. The name is valid
/// until the next call.
int holdfast_directory_next(struct holdfast_directory *directory, const char **name);
void holdfast_directory_close(struct holdfast_directory *directory);

// Threads and the process (process.c)

/// Binary semaphore: one thread waits at the gate until another one opens it. Passing closes the gate again, so several
/// openings let the thread pass only once. Each call costs one atomic operation, unless the thread sleeps.
struct holdfast_gate;
struct holdfast_gate *holdfast_gate_create(void);
void holdfast_gate_destroy(struct holdfast_gate *gate);
void holdfast_gate_open(struct holdfast_gate *gate);
/// Waits until the gate is open, then closes it again.
void holdfast_gate_pass(struct holdfast_gate *gate);

int holdfast_thread_start(const char *name, void (*body)(void *), void *context, uint64_t *thread);
int holdfast_thread_join(uint64_t thread);
int holdfast_thread_detach(uint64_t thread);
/// If the process crashes after this call, it first writes the note of the crashing thread to standard error. See
/// holdfast_trap_note.
int holdfast_announce_traps(void);
/// Sets the note of the calling thread: a text that says what the thread is working on. At most 95 bytes are kept.
void holdfast_trap_note(const char *text);
/// If the process crashes after this call, it names the log entry of the crashing thread on standard error, and then
/// runs the earlier signal handler. The calling thread also reports an overflow of its stack.
int holdfast_announce_entry_traps(void);
/// Sets the log entry that the calling thread applies; index 0 for none.
void holdfast_trap_entry(uint64_t index, uint64_t term, uint8_t kind);
/// Sets the name that a crash prints for a kind of command. At most 47 bytes are kept.
void holdfast_trap_name_kind(uint8_t kind, const char *name);
/// Number of cores that the process may use: its affinity, limited by the CPU quota of its cgroup. At least 1.
int holdfast_usable_cores(void);
/// Memory of the machine, or the lower limit of the process's cgroup, in bytes.
int64_t holdfast_usable_memory(void);
/// Lowers the scheduling and I/O priority of the calling thread.
int holdfast_thread_set_background(void);

/// Tells the allocator to keep large freed buffers, instead of returning them to the system each time, and limits the
/// number of its arenas. Call it once, before other threads start.
int holdfast_tune_memory(void);
/// Returns the allocator's free pages to the system, even those in the middle of the heap.
void holdfast_trim_memory(void);
int64_t holdfast_resident_bytes(void);
/// Sets `identity` to the id of the kernel's current boot, with its 128 bits folded into 64. Returns a negated errno if
/// the kernel does not tell the id.
int holdfast_boot_identity(uint64_t *identity);
int64_t holdfast_open_descriptors(void);
int64_t holdfast_descriptor_limit(void);
/// Raises the limit of open descriptors to the highest value that the system allows this process.
int holdfast_raise_descriptor_limit(void);
int holdfast_random(void *bytes, size_t count);
/// Writes all `count` bytes, with several calls if necessary. Returns 0 or a negated errno.
int holdfast_write_all(int fd, const void *bytes, size_t count);

#endif

// Emulated disk. A loop device turns the file MOUNTPOINT/device into a block device, and each flush of that device into
// an fsync.
//
//     block_device IMAGE MOUNTPOINT [FLUSH-MILLISECONDS]
//
// Writing "MICROSECONDS BYTES-PER-SECOND IOPS" to MOUNTPOINT/speed sets the latency of each read and write, and the
// limits that they share. 0 means none, as at the start. Latencies overlap, and transfers do not.
//
// Without FLUSH-MILLISECONDS the disk has no write cache, like cloud block storage: a flush is free. IMAGE then only
// gives the size, and the data stays in memory.
//
// With FLUSH-MILLISECONDS the disk has a volatile write cache. IMAGE has the flushed data. Later writes stay in this
// process. A flush takes that time, so that a power cut finds writes in the cache.
//
// The signals and the output are those of forgetful.c. SIGUSR1 cuts the power, and the process exits. A seed on
// standard input determines which cached writes still reach IMAGE: none, those before some sector, random pages or
// random sectors. After SIGUSR2, flushes do nothing and no cached write survives.
#define FUSE_USE_VERSION 31
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <fuse3/fuse.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { SECTOR = 512, PAGE = 4096, SECOND = 1000000000 };
// A larger request counts as several operations, as on Amazon EBS.
enum { OPERATION_BYTES = 256 << 10 };
enum survivors { NONE, FIRST_SECTORS, RANDOM_PAGES, RANDOM_SECTORS, SURVIVOR_KINDS };

// `lock` protects the variables below it. A power cut never releases it, so no request succeeds afterwards.
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static off_t disk_size;
// Two mappings of IMAGE: a shared one with the flushed data, and a private one that also has the cached writes.
static char *flushed, *current;
// Offsets of the cached sectors, in the order of their writes
static off_t *cached;
static size_t cached_count, cached_capacity;
static bool ignores_flushes;
static useconds_t flush_microseconds;
static long long latency_microseconds, bytes_per_second, operations_per_second;
// Time at which the last booked transfer ends, in nanoseconds
static long long busy_until;
// Only `main` sets this.
static bool has_cache;

static void fail(const char *what) {
    perror(what);
    _exit(1);
}

// Books the disk for one operation, and returns the time of its end in nanoseconds. The caller holds `lock`.
static long long book(size_t count) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    long long now = (long long)time.tv_sec * SECOND + time.tv_nsec;
    long long transfer = bytes_per_second ? (long long)count * SECOND / bytes_per_second : 0;
    long long slot = operations_per_second ? SECOND / operations_per_second : 0;
    long long start = busy_until > now ? busy_until : now;
    busy_until = start + (transfer > slot ? transfer : slot);
    return start + transfer + latency_microseconds * 1000;
}

static void sleep_until(long long nanoseconds) {
    struct timespec end = {nanoseconds / SECOND, nanoseconds % SECOND};
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL) == EINTR) continue;
}

static int set_speed(const char *bytes, size_t count) {
    char text[80];
    long long latency, bandwidth, operations;
    snprintf(text, sizeof text, "%.*s", (int)count, bytes);
    if (sscanf(text, "%lld %lld %lld", &latency, &bandwidth, &operations) != 3) return -EINVAL;
    pthread_mutex_lock(&lock);
    latency_microseconds = latency, bytes_per_second = bandwidth, operations_per_second = operations;
    pthread_mutex_unlock(&lock);
    return count;
}

static void *on_init(struct fuse_conn_info *connection, struct fuse_config *config) {
    (void)config;
    connection->max_write = OPERATION_BYTES;
    connection->max_background = connection->congestion_threshold = 256;
    return NULL;
}

static int on_getattr(const char *path, struct stat *status, struct fuse_file_info *file) {
    (void)file;
    if (strcmp(path, "/") == 0) {
        *status = (struct stat){.st_mode = S_IFDIR | 0700, .st_nlink = 2};
    } else if (strcmp(path, "/device") == 0) {
        *status = (struct stat){.st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = disk_size};
    } else if (strcmp(path, "/speed") == 0) {
        *status = (struct stat){.st_mode = S_IFREG | 0200, .st_nlink = 1};
    } else {
        return -ENOENT;
    }
    return 0;
}

static int on_open(const char *path, struct fuse_file_info *file) {
    (void)path;
    file->direct_io = 1;
    return 0;
}

static int on_read(const char *path, char *bytes, size_t count, off_t offset, struct fuse_file_info *file) {
    (void)path, (void)file;
    if (offset >= disk_size) return 0;
    if ((off_t)count > disk_size - offset) count = disk_size - offset;
    pthread_mutex_lock(&lock);
    long long end = book(count);
    memcpy(bytes, current + offset, count);
    pthread_mutex_unlock(&lock);
    sleep_until(end);
    return count;
}

static void add_to_cache(off_t offset, size_t count) {
    if (cached_count + count / SECTOR > cached_capacity) {
        cached_capacity = 2 * (cached_count + count / SECTOR);
        if (!(cached = reallocarray(cached, cached_capacity, sizeof *cached))) fail("block_device: memory");
    }
    for (size_t done = 0; done < count; done += SECTOR) cached[cached_count++] = offset + done;
}

static int on_write(const char *path, const char *bytes, size_t count, off_t offset, struct fuse_file_info *file) {
    (void)file;
    if (strcmp(path, "/speed") == 0) return set_speed(bytes, count);
    if (offset % SECTOR || count % SECTOR || (off_t)count > disk_size - offset) return -EINVAL;
    pthread_mutex_lock(&lock);
    long long end = book(count);
    memcpy(current + offset, bytes, count);
    if (has_cache) add_to_cache(offset, count);
    pthread_mutex_unlock(&lock);
    sleep_until(end);
    return count;
}

static void store(off_t sector) { memcpy(flushed + sector, current + sector, SECTOR); }

static int on_fsync(const char *path, int is_data_only, struct fuse_file_info *file) {
    (void)path, (void)is_data_only, (void)file;
    // After this error, the kernel treats each flush as successful and does not send it.
    if (!has_cache) return -ENOSYS;
    usleep(flush_microseconds);
    pthread_mutex_lock(&lock);
    if (!ignores_flushes) {
        for (size_t number = 0; number < cached_count; number++) store(cached[number]);
        cached_count = 0;
    }
    pthread_mutex_unlock(&lock);
    return 0;
}

// Stores a part of the cached sectors, and returns the number of the others.
static size_t cut_power(void) {
    enum survivors kind = ignores_flushes ? NONE : random() % SURVIVOR_KINDS;
    size_t first_count = random() % (cached_count + 1), lost = 0;
    bool survives = false;
    for (size_t number = 0; number < cached_count; number++) {
        if (kind == FIRST_SECTORS) survives = number < first_count;
        if (kind == RANDOM_SECTORS || (kind == RANDOM_PAGES && cached[number] % PAGE == 0)) survives = random() % 2;
        if (survives) store(cached[number]);
        lost += !survives;
    }
    return lost;
}

static void *await_signals(void *signals) {
    for (int number; sigwait(signals, &number) == 0;) {
        pthread_mutex_lock(&lock);
        if (number == SIGUSR1) break;
        ignores_flushes = true;
        pthread_mutex_unlock(&lock);
    }
    unsigned seed;
    if (scanf("%u", &seed) != 1) fail("block_device: seed");
    srandom(seed);
    size_t lost = cut_power();
    dprintf(STDOUT_FILENO, "lost %zu of %zu sectors\n", lost, cached_count);
    _exit(0);
}

int main(int count, char **arguments) {
    if (count != 3 && count != 4) {
        fprintf(stderr, "usage: block_device IMAGE MOUNTPOINT [FLUSH-MILLISECONDS]\n");
        return 2;
    }
    int image = open(arguments[1], O_RDWR);
    if (image < 0 || (disk_size = lseek(image, 0, SEEK_END)) < 0) fail(arguments[1]);
    flushed = mmap(NULL, disk_size, PROT_READ | PROT_WRITE, MAP_SHARED, image, 0);
    has_cache = count == 4;
    int flags = MAP_PRIVATE | MAP_NORESERVE | (has_cache ? 0 : MAP_ANONYMOUS);
    current = mmap(NULL, disk_size, PROT_READ | PROT_WRITE, flags, has_cache ? image : -1, 0);
    if (flushed == MAP_FAILED || current == MAP_FAILED) fail("block_device: mmap");
    if (has_cache) flush_microseconds = atoi(arguments[3]) * 1000;
    // The default slack adds 50 µs to each sleep.
    prctl(PR_SET_TIMERSLACK, 1);

    static sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGUSR1);
    sigaddset(&signals, SIGUSR2);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    pthread_t thread;
    if ((errno = pthread_create(&thread, NULL, await_signals, &signals))) fail("block_device: thread");

    static const struct fuse_operations operations = {.init = on_init, .getattr = on_getattr, .open = on_open,
                                                      .read = on_read, .write = on_write, .fsync = on_fsync};
    // A disk with a cache has one thread, so that a flush keeps its place among the writes. Otherwise each operation
    // in flight needs a thread. Before version 3.12, libfuse has no limit for them.
    char *threads = fuse_version() >= 312 ? "-omax_idle_threads=64,max_threads=64" : "-omax_idle_threads=64";
    char *options[] = {arguments[0], "-f", has_cache ? "-s" : threads, arguments[2]};
    return fuse_main(4, options, &operations, NULL);
}

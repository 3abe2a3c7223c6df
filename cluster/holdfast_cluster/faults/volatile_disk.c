// Disk with a volatile write cache. A loop device turns the file MOUNTPOINT/device into a block device, and each flush
// of that device into an fsync.
//
//     volatile_disk IMAGE MOUNTPOINT FLUSH-MILLISECONDS
//
// IMAGE has the flushed data. Later writes stay in this process. A flush takes FLUSH-MILLISECONDS, so that a power cut
// finds writes in the cache.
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
#include <unistd.h>

enum { SECTOR = 512, PAGE = 4096 };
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

static void fail(const char *what) {
    perror(what);
    _exit(1);
}

static int on_getattr(const char *path, struct stat *status, struct fuse_file_info *file) {
    (void)file;
    if (strcmp(path, "/") == 0) {
        *status = (struct stat){.st_mode = S_IFDIR | 0700, .st_nlink = 2};
    } else if (strcmp(path, "/device") == 0) {
        *status = (struct stat){.st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = disk_size};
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
    memcpy(bytes, current + offset, count);
    pthread_mutex_unlock(&lock);
    return count;
}

static int on_write(const char *path, const char *bytes, size_t count, off_t offset, struct fuse_file_info *file) {
    (void)path, (void)file;
    if (offset % SECTOR || count % SECTOR || (off_t)count > disk_size - offset) return -EINVAL;
    pthread_mutex_lock(&lock);
    memcpy(current + offset, bytes, count);
    if (cached_count + count / SECTOR > cached_capacity) {
        cached_capacity = 2 * (cached_count + count / SECTOR);
        if (!(cached = reallocarray(cached, cached_capacity, sizeof *cached))) fail("volatile_disk: memory");
    }
    for (size_t done = 0; done < count; done += SECTOR) cached[cached_count++] = offset + done;
    pthread_mutex_unlock(&lock);
    return count;
}

static void store(off_t sector) { memcpy(flushed + sector, current + sector, SECTOR); }

static int on_fsync(const char *path, int is_data_only, struct fuse_file_info *file) {
    (void)path, (void)is_data_only, (void)file;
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
    if (scanf("%u", &seed) != 1) fail("volatile_disk: seed");
    srandom(seed);
    size_t lost = cut_power();
    dprintf(STDOUT_FILENO, "lost %zu of %zu sectors\n", lost, cached_count);
    _exit(0);
}

int main(int count, char **arguments) {
    if (count != 4) {
        fprintf(stderr, "usage: volatile_disk IMAGE MOUNTPOINT FLUSH-MILLISECONDS\n");
        return 2;
    }
    int image = open(arguments[1], O_RDWR);
    if (image < 0 || (disk_size = lseek(image, 0, SEEK_END)) < 0) fail(arguments[1]);
    flushed = mmap(NULL, disk_size, PROT_READ | PROT_WRITE, MAP_SHARED, image, 0);
    current = mmap(NULL, disk_size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_NORESERVE, image, 0);
    if (flushed == MAP_FAILED || current == MAP_FAILED) fail("volatile_disk: mmap");
    flush_microseconds = atoi(arguments[3]) * 1000;

    static sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGUSR1);
    sigaddset(&signals, SIGUSR2);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    pthread_t thread;
    if ((errno = pthread_create(&thread, NULL, await_signals, &signals))) fail("volatile_disk: thread");

    static const struct fuse_operations operations = {
        .getattr = on_getattr, .open = on_open, .read = on_read, .write = on_write, .fsync = on_fsync};
    char *options[] = {arguments[0], "-f", "-s", arguments[2]};
    return fuse_main(4, options, &operations, NULL);
}

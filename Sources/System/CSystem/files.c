#define _GNU_SOURCE
#include "CSystem.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <unistd.h>

#define RETRY(type, call) \
    for (;;) { \
        type result = (call); \
        if (result >= 0) return result; \
        if (errno != EINTR) return -errno; \
    }

static int open_with(const char *path, int flags) { RETRY(int, open(path, flags | O_CLOEXEC, 0600)) }

int holdfast_open(const char *path, int mode) {
    switch (mode) {
    case HOLDFAST_OPEN_READ: return open_with(path, O_RDONLY);
    case HOLDFAST_OPEN_READ_WRITE: return open_with(path, O_RDWR);
    case HOLDFAST_OPEN_CREATE_NEW: return open_with(path, O_RDWR | O_CREAT | O_EXCL);
    default: return -EINVAL;
    }
}

int holdfast_open_directory(const char *path) { return open_with(path, O_RDONLY | O_DIRECTORY); }
int holdfast_lock_exclusive(int fd) { RETRY(int, flock(fd, LOCK_EX | LOCK_NB)) }

ssize_t holdfast_pread(int fd, void *bytes, size_t count, uint64_t offset) {
    RETRY(ssize_t, pread(fd, bytes, count, (off_t)offset))
}

ssize_t holdfast_pread_cached(int fd, void *bytes, size_t count, uint64_t offset) {
    struct iovec piece = {.iov_base = bytes, .iov_len = count};
    RETRY(ssize_t, preadv2(fd, &piece, 1, (off_t)offset, RWF_NOWAIT))
}

void holdfast_prefetch(int fd, uint64_t offset, uint64_t count) {
    (void)posix_fadvise(fd, (off_t)offset, (off_t)count, POSIX_FADV_WILLNEED);
}

void holdfast_drop_pages(int fd, uint64_t offset, uint64_t count) {
    (void)posix_fadvise(fd, (off_t)offset, (off_t)count, POSIX_FADV_DONTNEED);
}

ssize_t holdfast_pwrite_pieces(int fd, const struct holdfast_piece *pieces, int count, uint64_t offset) {
    RETRY(ssize_t, pwritev(fd, (const struct iovec *)pieces, count, (off_t)offset))
}

// These calls are not retried after a signal: the result of an interrupted flush is unknown, and a failed flush is
// final.
int holdfast_fdatasync(int fd) { return fdatasync(fd) == 0 ? 0 : -errno; }
int holdfast_fsync(int fd) { return fsync(fd) == 0 ? 0 : -errno; }

int holdfast_fallocate(int fd, uint64_t size) { RETRY(int, fallocate(fd, 0, 0, (off_t)size)) }

int holdfast_reopen_direct(int fd) {
    char path[40];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    return open_with(path, O_WRONLY | O_DIRECT);
}

// This array is never written, so the kernel maps all of it to a single page of zeros. A `const` array would enlarge
// the binary.
static _Alignas(4096) unsigned char zeros[HOLDFAST_ZERO_PIECE];

ssize_t holdfast_write_zeros(int fd, uint64_t offset, size_t length) {
    if (length > sizeof zeros) length = sizeof zeros;
    RETRY(ssize_t, pwrite(fd, zeros, length, (off_t)offset))
}

int holdfast_ftruncate(int fd, uint64_t size) { RETRY(int, ftruncate(fd, (off_t)size)) }

static int fill(const struct stat *from, struct holdfast_file_status *status) {
    status->size = S_ISDIR(from->st_mode) ? 0 : (uint64_t)from->st_size;
    status->is_directory = S_ISDIR(from->st_mode);
    return 0;
}

int holdfast_status(int fd, struct holdfast_file_status *status) {
    struct stat buffer;
    return fstat(fd, &buffer) == 0 ? fill(&buffer, status) : -errno;
}

uint64_t holdfast_creation_time(int fd) {
    struct statx buffer;
    if (statx(fd, "", AT_EMPTY_PATH, STATX_BTIME, &buffer) != 0 || !(buffer.stx_mask & STATX_BTIME)) return 0;
    return (uint64_t)buffer.stx_btime.tv_sec * 1000000000 + buffer.stx_btime.tv_nsec;
}

int holdfast_status_at(const char *path, struct holdfast_file_status *status) {
    struct stat buffer;
    return stat(path, &buffer) == 0 ? fill(&buffer, status) : -errno;
}

int64_t holdfast_seek_data(int fd, uint64_t offset) { RETRY(int64_t, lseek(fd, (off_t)offset, SEEK_DATA)) }
int64_t holdfast_seek_hole(int fd, uint64_t offset) { RETRY(int64_t, lseek(fd, (off_t)offset, SEEK_HOLE)) }

int holdfast_is_written(int fd, uint64_t offset, uint64_t length, uint64_t *end) {
    // The kernel writes the extents directly after the header.
#pragma clang diagnostic ignored "-Wgnu-variable-sized-type-not-at-end"
    struct { struct fiemap map; struct fiemap_extent extent; } query = {
        .map = { .fm_start = offset, .fm_length = length, .fm_flags = FIEMAP_FLAG_SYNC, .fm_extent_count = 1 } };
    if (ioctl(fd, FS_IOC_FIEMAP, &query)) {
        // EIO, ENOSPC and EDQUOT mean that changed pages could not be written. All other errors mean that the file
        // system cannot tell.
        return errno == EIO || errno == ENOSPC || errno == EDQUOT ? -errno : -EOPNOTSUPP;
    }
    *end = offset + length;
    if (query.map.fm_mapped_extents == 0) return 0;
    const struct fiemap_extent *extent = &query.extent;
    int is_hole = extent->fe_logical > offset;
    uint64_t change = is_hole ? extent->fe_logical : extent->fe_logical + extent->fe_length;
    if (change < *end) *end = change;
    return !is_hole && !(extent->fe_flags & FIEMAP_EXTENT_UNWRITTEN);
}

int holdfast_mkdir(const char *path) { return mkdir(path, 0700) == 0 ? 0 : -errno; }
int holdfast_rename(const char *from, const char *to) { return rename(from, to) == 0 ? 0 : -errno; }
int holdfast_remove(const char *path) { return remove(path) == 0 ? 0 : -errno; }

int holdfast_has_name(int descriptor) {
    struct statx status;
    if (statx(descriptor, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_NLINK, &status)) return -errno;
    return status.stx_nlink > 0;
}

static int identify(int descriptor, const char *path, struct holdfast_inode *inode) {
    // Asking for the times would make the next write update them, and its sync slower.
    struct statx status;
    if (statx(descriptor, path, AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &status)) return -errno;
    *inode = (struct holdfast_inode){makedev(status.stx_dev_major, status.stx_dev_minor), status.stx_ino};
    return 0;
}

int holdfast_inode_of(int descriptor, struct holdfast_inode *inode) { return identify(descriptor, "", inode); }

int holdfast_leads_to(const char *path, struct holdfast_inode inode) {
    struct holdfast_inode named;
    int result = identify(AT_FDCWD, path, &named);
    if (result < 0) return result == -ENOENT || result == -ENOTDIR ? 0 : result;
    return named.device == inode.device && named.number == inode.number;
}

int holdfast_is_at(int descriptor, const char *path) {
    struct holdfast_inode inode;
    int result = holdfast_inode_of(descriptor, &inode);
    return result < 0 ? result : holdfast_leads_to(path, inode);
}

int holdfast_redirect(int descriptor, int target) { RETRY(int, dup3(target, descriptor, O_CLOEXEC)) }

int holdfast_disk_space(const char *path, uint64_t *free_bytes, uint64_t *total_bytes) {
    struct statvfs buffer;
    if (statvfs(path, &buffer)) return -errno;
    *free_bytes = (uint64_t)buffer.f_bavail * buffer.f_frsize;
    *total_bytes = (uint64_t)buffer.f_blocks * buffer.f_frsize;
    return 0;
}

static int lacks_barriers(dev_t device) {
    FILE *mounts = fopen("/proc/self/mountinfo", "re");
    if (!mounts) return 0;
    char *line = NULL;
    size_t capacity = 0;
    int found = 0;
    while (!found && getline(&line, &capacity, mounts) > 0) {
        unsigned high, low;
        if (sscanf(line, "%*u %*u %u:%u", &high, &low) != 2 || makedev(high, low) != device) continue;
        // The last field has the options of the file system.
        const char *options = strrchr(line, ' ');
        found = options && (strstr(options, ",nobarrier") || strstr(options, ",barrier=0"));
    }
    free(line);
    fclose(mounts);
    return found;
}

int holdfast_volatile_storage(const char *path) {
    struct statfs system;
    struct stat status;
    if (statfs(path, &system) || stat(path, &status)) return 0;
    if (system.f_type == TMPFS_MAGIC || system.f_type == RAMFS_MAGIC) return 1;
    if (system.f_type == OVERLAYFS_SUPER_MAGIC) return 2;
    return lacks_barriers(status.st_dev) ? 3 : 0;
}

struct holdfast_directory { DIR *stream; };

int holdfast_directory_open(const char *path, struct holdfast_directory **directory) {
    DIR *stream = opendir(path);
    if (!stream) return -errno;
    *directory = malloc(sizeof **directory);
    if (!*directory) {
        closedir(stream);
        return -ENOMEM;
    }
    (*directory)->stream = stream;
    return 0;
}

int holdfast_directory_next(struct holdfast_directory *directory, const char **name) {
    for (;;) {
        errno = 0;
        struct dirent *entry = readdir(directory->stream);
        if (!entry) return -errno;
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0) continue;
        *name = entry->d_name;
        return 1;
    }
}

void holdfast_directory_close(struct holdfast_directory *directory) {
    closedir(directory->stream);
    free(directory);
}

// A library for LD_PRELOAD that shifts the wall clock of one process. Its monotonic clock stays right.
//
// The file in SHIFTED_CLOCK_FILE holds a `struct shift`. The suite changes it while the process runs.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

struct shift {
    _Atomic int64_t seconds;
    // Number of wrong times that the process has read.
    _Atomic int64_t readings;
};

static struct shift *shift;
static int (*read_clock)(clockid_t, struct timespec *);

__attribute__((constructor)) static void map_shift(void) {
    const char *path = getenv("SHIFTED_CLOCK_FILE");
    int file = open(path ? path : "", O_RDWR);
    void *mapped = mmap(NULL, sizeof *shift, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) {
        perror("SHIFTED_CLOCK_FILE");
        _exit(1);
    }
    close(file);
    shift = mapped;
    read_clock = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    // The constructor of another library may run before `map_shift`.
    if (!read_clock) return syscall(SYS_clock_gettime, clock, time);
    int result = read_clock(clock, time);
    int64_t seconds = shift->seconds;
    if (result == 0 && seconds != 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        time->tv_sec += seconds;
        shift->readings++;
    }
    return result;
}

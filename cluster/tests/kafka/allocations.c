// Library for LD_PRELOAD that counts the allocations of a process. The file ALLOCATIONS_FILE holds the count (u64).
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t);
void *__libc_memalign(size_t, size_t);

static uint64_t before_start, *counter = &before_start;

__attribute__((constructor)) static void map_counter(void) {
    counter = mmap(NULL, 8, PROT_READ | PROT_WRITE, MAP_SHARED, open(getenv("ALLOCATIONS_FILE"), O_RDWR), 0);
    if (counter == MAP_FAILED) abort();
}

static void *counted(void *memory) {
    __atomic_fetch_add(counter, 1, __ATOMIC_RELAXED);
    return memory;
}

void *malloc(size_t size) { return counted(__libc_malloc(size)); }
void *calloc(size_t count, size_t size) { return counted(__libc_calloc(count, size)); }
void *realloc(void *memory, size_t size) { return counted(__libc_realloc(memory, size)); }

int posix_memalign(void **memory, size_t alignment, size_t size) {
    *memory = counted(__libc_memalign(alignment, size));
    return *memory ? 0 : ENOMEM;
}

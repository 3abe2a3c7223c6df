#include <sanitizer/allocator_interface.h>
#include <stdbool.h>
#include <stddef.h>

// Counts the memory that one thread allocates. The hooks run inside each malloc and free. They are written in C,
// because they must neither allocate nor be instrumented.

static _Thread_local long live, peak;

static void on_malloc(const volatile void *block, size_t size) {
    (void)block;
    live += (long)size;
    if (live > peak) peak = live;
}

static void on_free(const volatile void *block) { live -= (long)__sanitizer_get_allocated_size_fast(block); }

// Returns the highest growth of the thread's memory since the last call, in bytes.
long holdfast_take_peak_memory(void) {
    static bool is_installed;
    if (!is_installed) is_installed = __sanitizer_install_malloc_and_free_hooks(on_malloc, on_free) != 0;
    long result = peak;
    live = peak = 0;
    return result;
}

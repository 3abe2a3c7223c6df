#define _GNU_SOURCE
#include "CSystem.h"
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// Text that says what the calling thread is working on. It is an array of fixed size, because a signal handler must not
// allocate memory or take locks.
static __thread char note[96];

void holdfast_trap_note(const char *text) {
    strncpy(note, text, sizeof note - 1);
}

static void write_all(const char *text) {
    size_t length = strlen(text);
    while (length > 0) {
        ssize_t written = write(STDERR_FILENO, text, length);
        if (written <= 0) return;
        text += written;
        length -= (size_t)written;
    }
}

static void on_trap(int signal_number) {
    if (note[0] != '\0') {
        write_all("the process crashed during ");
        write_all(note);
        write_all("\n");
    }
    signal(signal_number, SIG_DFL);
    raise(signal_number);
}

int holdfast_announce_traps(void) {
    const int signals[] = {SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGABRT};
    struct sigaction action;
    memset(&action, 0, sizeof action);
    action.sa_handler = on_trap;
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++)
        if (sigaction(signals[i], &action, NULL) != 0) return -1;
    return 0;
}

// Log entry that the calling thread applies; index 0 for none.
static __thread volatile struct {
    uint64_t index, term;
    uint8_t kind;
} entry;
static char kind_names[256][48];
static struct sigaction earlier_actions[NSIG];

void holdfast_trap_entry(uint64_t index, uint64_t term, uint8_t kind) {
    entry.term = term;
    entry.kind = kind;
    entry.index = index;
}

void holdfast_trap_name_kind(uint8_t kind, const char *name) {
    strncpy(kind_names[kind], name, sizeof kind_names[kind] - 1);
}

// Appends `before` and a number to `line`. A signal handler must not call snprintf.
static void append_number(char *line, const char *before, uint64_t number) {
    char digits[21] = {0};
    size_t start = sizeof digits - 1;
    do digits[--start] = (char)('0' + number % 10);
    while ((number /= 10) > 0);
    strcat(line, before);
    strcat(line, digits + start);
}

static void on_entry_trap(int signal_number, siginfo_t *info, void *context) {
    if (entry.index != 0) {
        // The line is written with one call, so that the lines of other threads do not split it.
        char line[512] = "";
        append_number(line, "the process crashed while applying log entry ", entry.index);
        append_number(line, " (term ", entry.term);
        strcat(line, ", kind ");
        strcat(line, kind_names[entry.kind]);
        strcat(line, "). This is a bug in Holdfast. If all nodes crash at this entry, see 'holdfast help skip-entry'");
        append_number(line, ", and use --entry ", entry.index);
        append_number(line, ":", entry.term);
        strcat(line, "\n");
        write_all(line);
        entry.index = 0;
    }
    const struct sigaction *earlier = &earlier_actions[signal_number];
    if (earlier->sa_handler != SIG_DFL && earlier->sa_handler != SIG_IGN) {
        if (earlier->sa_flags & SA_SIGINFO) earlier->sa_sigaction(signal_number, info, context);
        else earlier->sa_handler(signal_number);
    }
    signal(signal_number, SIG_DFL);
    raise(signal_number);
}

// Gives the calling thread a stack for signal handlers, unless it has one. Its own stack may be the one that is full.
static int add_signal_stack(void) {
    stack_t stack;
    if (sigaltstack(NULL, &stack) != 0) return -errno;
    if (!(stack.ss_flags & SS_DISABLE)) return 0;
    stack = (stack_t){.ss_size = 256 * 1024};
    stack.ss_sp = malloc(stack.ss_size);
    if (stack.ss_sp == NULL) return -ENOMEM;
    return sigaltstack(&stack, NULL) == 0 ? 0 : -errno;
}

int holdfast_announce_entry_traps(void) {
    const int signals[] = {SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGABRT, SIGFPE};
    struct sigaction action, earlier;
    memset(&action, 0, sizeof action);
    action.sa_sigaction = on_entry_trap;
    action.sa_flags = SA_SIGINFO | SA_ONSTACK;
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        if (sigaction(signals[i], &action, &earlier) != 0) return -errno;
        // After a second call of this function, the handler must not call itself.
        if (earlier.sa_sigaction != on_entry_trap) earlier_actions[signals[i]] = earlier;
    }
    return add_signal_stack();
}

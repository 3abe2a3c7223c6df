// Replaces parts of libraries that the static program does not use. docker/package lists their other symbols.
#include <stdio.h>
#include <stdlib.h>

void holdfast_unused(void) {
    fputs("holdfast: a bug has called a function that the static program lacks\n", stderr);
    abort();
}

// libcurl calls these when it starts and when it frees a request, whatever the protocol is.
int libssh2_init(int flags) { return 0; }
void libssh2_exit(void) {}
void psl_free(void *list) {}

#include "lines.h"

#include <stdio.h>

void say(const char *line) {
    puts(line);
    fflush(stdout);
}

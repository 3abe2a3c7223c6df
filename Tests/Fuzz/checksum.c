#include "checksum.h"

// Replaces CRC-32C in the fuzzer: every checksum is 0. With real checksums, almost every changed input would be refused
// by the first check, and the code after it would never run.

uint32_t holdfast_crc32c(uint32_t seed, const void *bytes, size_t count) {
    (void)bytes;
    (void)count;
    return seed & 0;
}

uint32_t holdfast_crc32c_portable(uint32_t seed, const void *bytes, size_t count) {
    return holdfast_crc32c(seed, bytes, count);
}

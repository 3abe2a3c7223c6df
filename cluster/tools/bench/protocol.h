// The protocol of latency.c and pipeline.c: Kafka's, or RocketMQ's if ROCKETMQ is defined. Both programs encode one
// request and then only change its number. So neither protocol costs the load generator more than a copy.
#ifndef BENCH_PROTOCOL_H
#define BENCH_PROTOCOL_H

#ifdef ROCKETMQ
#include "send_request.h"
#else
#include "produce_request.h"
#endif

/// Size of the response that begins at `bytes`; 0 if the `count` bytes there are only a part of it.
static inline size_t whole_response(const struct produce_request *request, const uint8_t *bytes, size_t count) {
    if (count < 4) return 0;
    size_t size = 4 + get_big_endian(bytes, 4);
    if (size > request->response_count) fail("a response of %zu bytes is too long for an acknowledgement", size);
    return size <= count ? size : 0;
}

#endif

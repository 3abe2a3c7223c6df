// The AMQP client for a backlog with priorities.
// Usage: priorities fill PORT COUNT BYTES LEVELS UNCONFIRMED
//        priorities drain PORT COUNT
// `fill` publishes messages with random priorities below LEVELS. `drain` fails if they arrive in a wrong order.
#include "amqp.h"

static const char queue[] = "ranked";

/// The first bytes of each body. The messages are due in the order of their ranks.
static uint64_t rank_of(uint64_t number) { return (uint64_t)(255 - message_priority) << 48 | number; }

static void fill(struct client *client, uint64_t count, size_t size, uint64_t levels, uint64_t window) {
    static uint8_t body[FRAME_BYTES - 8];
    if (size < sizeof count || size > sizeof body) fail("BYTES must be 8 to %zu", sizeof body);
    if (levels < 1 || levels > 256) fail("LEVELS must be 1 to 256");
    begin_method(client, QUEUE_DECLARE);
    put_number(client, 0, 2);
    put_text(client, queue, 1);
    put_number(client, 2, 1);  // durable
    put_bytes(client, "\0\0\0\x14\x0ex-max-priorityI", 20);
    put_number(client, levels - 1, 4);
    end_frame(client);
    await(client, QUEUE_DECLARE + 1);
    call(client, CONFIRM_SELECT, 1);
    for (uint64_t sent = 0, confirmed = 0; confirmed < count;) {
        while (sent < count && sent - confirmed < window) {
            message_priority = (uint8_t)((uint64_t)random() % levels);
            uint64_t rank = rank_of(++sent);
            memcpy(body, &rank, sizeof rank);
            send_message(client, queue, body, size);
        }
        confirmed = number_at(await(client, BASIC_ACK).bytes, 8);
    }
}

static void drain(struct client *client, uint64_t count) {
    begin_method(client, BASIC_QOS);
    put_number(client, 0, 4);
    put_number(client, PREFETCH, 2);
    put_number(client, 0, 1);
    end_frame(client);
    begin_method(client, BASIC_CONSUME);
    put_number(client, 0, 2);
    put_text(client, queue, 1);
    put_number(client, 0, 6);  // No tag, flags or arguments
    end_frame(client);
    for (uint64_t taken = 0, last = 0, rank; taken < count;) {
        struct frame frame = next_frame(client);
        if (frame.type != BODY_FRAME) continue;
        memcpy(&rank, frame.bytes, sizeof rank);
        if (rank <= last) fail("delivery %lu was due earlier", (unsigned long)taken + 1);
        last = rank;
        if (++taken % (PREFETCH / 4)) continue;
        begin_method(client, BASIC_ACK);
        put_number(client, taken, 8);
        put_number(client, 1, 1);  // multiple
        end_frame(client);
    }
}

int main(int count, char **words) {
    uint64_t numbers[4] = {0}, began = now_nanoseconds();
    for (int i = 3; i < count && i < 7; i++) numbers[i - 3] = number_argument("argument", words[i]);
    if (count == 7 && !strcmp(words[1], "fill")) {
        fill(open_client(words[2]), numbers[0], numbers[1], numbers[2], numbers[3]);
    } else if (count == 4 && !strcmp(words[1], "drain")) {
        drain(open_client(words[2]), numbers[0]);
    } else {
        fail("usage: priorities fill|drain PORT COUNT ...; see priorities.c");
    }
    printf("{\"per_s\": %.0f}\n", (double)numbers[0] * 1e9 / (double)(now_nanoseconds() - began));
    return 0;
}

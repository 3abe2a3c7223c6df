// The protocol of load.c, which encodes one request and then only changes its number. So no protocol costs the load
// generator much more than a copy. The header of each protocol has these functions:
//
//   make_produce_request   Encodes the request.
//   open_producer          Returns a socket that is ready for requests.
//   set_number             Writes the number of a message into a copy of the request. Each connection counts from 0.
//   read_response          Decodes the first response in the received bytes. A broker error terminates the program.
#ifndef BENCH_PROTOCOL_H
#define BENCH_PROTOCOL_H

#if defined ROCKETMQ
#include "send_request.h"
#elif defined AMQP
#include "amqp_request.h"
#elif defined NATS
#include "nats_request.h"
#else
#include "../produce_request.h"
#endif

#endif

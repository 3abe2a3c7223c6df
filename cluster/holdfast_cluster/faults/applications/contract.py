"""The contract between the suite and an application: names, and the format of message ids."""

import re
import secrets

TOPIC, QUEUE = "orders", "jobs"
KAFKA, AMQP, ROCKETMQ = PROTOCOLS = "kafka", "amqp", "rocketmq"
# An id is a scene's token, the number of the program's start, and the program's own number.
TOKEN, SUFFIX = "hf[0-9a-f]{8}s", r"\d{1,9}-[-_.:]?\d{1,40}"
SUMMARY = """\
  1. Connect to $KAFKA_BROKERS, $AMQP_URL or $NAMESRV_ADDR. Use the topic $TOPIC, or declare the queue $QUEUE.
  2. The producer keeps sending about 10 messages a second. Each contains an id: $ID_PREFIX followed by a counter.
  3. The producer prints the id, alone on a line, when it considers the message sent.
  4. The consumer prints the id as the last step of its work, but before it records the id as done: print inside
     the transaction. If it skips a duplicate, it prints 'duplicate ID'.
  5. Logs go to standard error. A program that exits is restarted, with a new $ID_PREFIX."""


def new_token() -> str:
    return f"hf{secrets.token_hex(4)}s"


def id_pattern(token: str = TOKEN) -> re.Pattern[bytes]:
    """Matches the ids of the scene with this token, or by default those of any scene."""
    return re.compile((token + SUFFIX).encode())

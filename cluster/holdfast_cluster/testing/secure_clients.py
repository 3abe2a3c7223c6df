"""Kafka clients for clusters with TLS and authentication."""

import confluent_kafka

SECONDS = 60


def client_certificate(folder):
    return {
        "ssl.ca.location": str(folder / "ca.crt"),
        "ssl.certificate.location": str(folder / "client.crt"),
        "ssl.key.location": str(folder / "client.key"),
    }


def write(settings, topic, values):
    """Writes to partition 0. Returns the first error, or None."""
    errors = []
    producer = confluent_kafka.Producer({"message.timeout.ms": 1000 * SECONDS, **settings, "acks": "all"})
    for value in values:
        producer.produce(topic, value, partition=0, on_delivery=lambda error, _: error and errors.append(error))
    assert producer.flush(2 * SECONDS) == 0
    return errors[0] if errors else None

"""Sets Kafka's client quotas."""

from kafka.protocol.admin.client_quotas import AlterClientQuotasRequest

from holdfast_cluster.testing.kafka_requests import ask
from holdfast_cluster.wire import Connection

SECONDS = 60


def alter(port, entity, **values):
    """Sets quotas of an entity. A value of None removes one. Returns the error code."""
    entry = AlterClientQuotasRequest.EntryData
    request = AlterClientQuotasRequest(
        version=0,
        validate_only=False,
        entries=[
            entry(
                entity=[entry.EntityData(entity_type=kind, entity_name=name) for kind, name in entity.items()],
                ops=[entry.OpData(key=key, value=value or 0.0, remove=value is None) for key, value in values.items()],
            )
        ],
    )
    with Connection(port, seconds=SECONDS) as connection:
        response = ask(connection, request)
    return response.entries[0].error_code

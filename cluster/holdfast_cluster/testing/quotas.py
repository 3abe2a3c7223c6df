"""Sets Kafka's client quotas."""

from kafka.protocol.admin.client_quotas import AlterClientQuotasRequest, AlterClientQuotasResponse

from holdfast_cluster.wire import Connection

SECONDS = 60
KEY_DESCRIBE, KEY_ALTER = 48, 49


def alter(port, entity, **values):
    """Sets quotas of an entity. A value of None removes one. Returns the error code."""
    entry = AlterClientQuotasRequest.EntryData
    request = AlterClientQuotasRequest(
        validate_only=False,
        entries=[
            entry(
                entity=[entry.EntityData(entity_type=kind, entity_name=name) for kind, name in entity.items()],
                ops=[entry.OpData(key=key, value=value or 0.0, remove=value is None) for key, value in values.items()],
            )
        ],
    )
    with Connection(port, seconds=SECONDS) as connection:
        reader = connection.ask(KEY_ALTER, 0, bytes(request.encode(version=0)))
        response = AlterClientQuotasResponse.decode(reader.raw(len(reader.data) - reader.at), version=0)
    return response.entries[0].error_code

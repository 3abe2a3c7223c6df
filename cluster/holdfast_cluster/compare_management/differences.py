"""Compares two responses, and names each difference that is expected."""

import re
from collections.abc import Iterator
from typing import Any

# Each entry has a pattern for the end of a field's path, and the reason.
NOT_COMPARED = {
    r"header\.(server|date|vary|content-security-policy)": "they describe RabbitMQ's web server and its UI",
    r"header\.(cache-control|expires|pragma|x-content-type-options)": "Holdfast forbids caching and guessing of types",
    r"header\.(connection|content-length|transfer-encoding)": "they frame the body",
    r"body\.reason": "Holdfast has its own texts",
}
ONLY_IN_RABBITMQ = {
    r"header\.allow": "Holdfast sends it only with 405",
    r"garbage_collection\..*|reductions.*|gc_.*|context_switches.*|metrics_gc_queue_length\..*|mnesia_.*|ra_open.*|"
    r"applications\..*|contexts\..*|socket_opts\..*|crypto_lib_version|open_files\..*|storage_version|"
    r"cached_segments|pending_raft_commands|internal_owner": "inner parts of Erlang and RabbitMQ",
    r"io_.*|msg_store_.*|queue_index_.*|disk_(reads|writes).*|messages_(paged_out|dlx|ready_\w+|unacknowledged_ram)|"
    r"message_bytes_\w+": "RabbitMQ's storage",
    r"churn_rates\..*|(connection|channel|queue)_(created|closed|declared|deleted).*|(recv|send)_(cnt|pend)|"
    r"(get_empty|confirm)(_details.rate)?|consumer_(capacity|utilisation)|idle_since|publishers|deliveries|incoming|"
    r"publishes|outgoing|(mem|fd|proc|sockets)_used_details.rate|disk_free_details.rate|"
    r"sample_retention_policies\..*": ("Holdfast does not measure this"),
    r"user_who_performed_action|internal_purpose|auth_mechanisms?(\..*)?|ssl_\w+|peer_cert_\w+|\w+_consumer_tag|"
    r"consumer_details\.channel_details\.\w+": "Holdfast does not report this",
    r"rabbit(mq)?_version|product_version|rabbitmq_definition_format|original_\w+|explanation": (
        "an export does not pass for one of RabbitMQ"
    ),
}
ONLY_IN_HOLDFAST = {
    r"header\.content-type": "Holdfast sends it with an empty body, too",
    r"header\.www-authenticate": "HTTP demands it with each 401",
}
# Only the types of these values are compared.
OTHER_VALUE = {
    r"node|leader|members|online|cluster_name|\w*_?version|product_name|provided_by|db_dir|os_pid|\w+_files|"
    r"enabled_plugins|listeners\..*|exchange_types\..*|ports?|protocols|password_hash|is_op_policy_updating_enabled|"
    r"peer_port|connection_name|(channel|connection)_details\.name|connected_at": "they name the broker or a socket",
    r"rate|uptime|(mem|fd|proc|sockets)_(used|limit|total)|disk_free(_limit)?|run_queue|net_ticktime|memory|"
    r"(recv|send)_oct|message_bytes|messages_(ram|persistent)|statistics_db_event_queue|object_totals\.exchanges": (
        "they depend on the moment or on the storage"
    ),
    r"consumer_timeout": "Holdfast has no default",
}
# Rows of: a pattern for the request, one for the field, and the reason.
BY_REQUEST = [
    (r"GET (nodes|connections|channels|cluster-name)", r"body\.name", "it names the broker or a socket"),
    (r"GET feature-flags", r"body\..*", "Holdfast lists only the features that it has"),
    (
        r"GET (vhosts|exchanges|channels|connections/.*/channels)",
        r"body\.(message_stats\.|messages(_\w+)?(\.rate)?$|"
        r"(recv|send)_oct).*",
        "only queues and the cluster have statistics of messages",
    ),
    (r"GET vhosts", r"body\.(cluster_state\..*|(metadata\.)?description)", "names of nodes; no default description"),
    (
        r"GET definitions",
        r"body\.(global_parameters\..*|vhosts\..*|metadata\..*|description|limits)",
        "the brokers describe themselves and their virtual hosts differently",
    ),
    (r"GET channels/", r"body\.consumer_details\..*", "the list of consumers has them"),
    (r"GET queues/v/no/bindings", r"body.*", "RabbitMQ lists a binding of a queue that does not exist"),
    (r"(management|policymaker|monitoring): GET user-limits", "status", "only administrators learn who is a user"),
    (r"policymaker: PUT policies", "status", "a policy can take any queue's messages, and so needs permissions on all"),
    (r"GET queues/v\?page=|(PUT|POST) .*/no\b", r"body\.error", "Holdfast names an error by its status"),
    (
        r"(management|policymaker): GET overview",
        r"body\.(message_stats|queue_totals|object_totals|statistics_).*",
        "the totals cover all virtual hosts, and so need the tag monitoring",
    ),
    (
        r"GET (overview|queues/v/q)",
        r"body\.message_stats\.(ack|get|get_no_ack)",
        "Holdfast's HTTP get acknowledges each message",
    ),
    (r"GET overview", r"body\.message_stats\.(publish|\w+_unroutable)", "Holdfast counts stored copies as published"),
    (r"GET connections/username", r"body\..*", "Holdfast lists whole connections"),
    (r"GET queues", r"body\.(items\.)?head_message_timestamp", "Holdfast gives the time of storing"),
]


def listed(exceptions, field):
    return any(re.fullmatch(rf"(.*\.)?({pattern})", field) for pattern in exceptions)


def kind(value):
    """RabbitMQ writes an empty table as a list, too."""
    if isinstance(value, list) and value:
        return sorted({str(kind(one)) for one in value})
    return "empty" if value in ([], {}) else "number" if type(value) in (int, float) else type(value).__name__


def compare(request: str, ours: dict[str, Any], theirs: dict[str, Any]) -> Iterator[str]:
    """Yields the unexpected differences. Holdfast may have further fields: tools ignore those that they do not know."""

    def is_excepted(field):
        return any(re.search(where, request) and re.fullmatch(what, field) for where, what, _ in BY_REQUEST)

    if ours["status"] != theirs["status"]:
        if not is_excepted("status"):
            yield f"{request}: status is {ours['status']}, in RabbitMQ {theirs['status']}"
        return
    for field in ours.keys() - theirs.keys():
        if field.startswith("header.") and not listed(NOT_COMPARED | ONLY_IN_HOLDFAST, field):
            yield f"{request}: {field} is only in Holdfast"
    for field, value in theirs.items():
        if listed(NOT_COMPARED, field) or is_excepted(field):
            continue
        if field not in ours:
            if value is not None and not listed(ONLY_IN_RABBITMQ, field):
                yield f"{request}: {field} is missing"
        elif field == "header.allow":
            if set(ours[field].split(", ")) != set(value.split(", ")) - {"OPTIONS"}:
                yield f"{request}: {field} is {ours[field]!r}, in RabbitMQ {value!r}"
        elif ours[field] != value and not (ours[field] in ([], {}) and value in ([], {})):
            if not listed(OTHER_VALUE, field) or kind(ours[field]) != kind(value) and ours[field] not in ([], [[]]):
                yield f"{request}: {field} is {ours[field]!r}, in RabbitMQ {value!r}"

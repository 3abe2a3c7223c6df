#include "web_ui.h"

// #embed is from C23. Clang offers it in every version of the language.
#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char actions_js[] = {
#embed "files/actions.js"
};
static const unsigned char api_js[] = {
#embed "files/api.js"
};
static const unsigned char app_js[] = {
#embed "files/app.js"
};
static const unsigned char base_css[] = {
#embed "files/base.css"
};
static const unsigned char chart_js[] = {
#embed "files/chart.js"
};
static const unsigned char connections_js[] = {
#embed "files/connections.js"
};
static const unsigned char doctor_js[] = {
#embed "files/doctor.js"
};
static const unsigned char dom_js[] = {
#embed "files/dom.js"
};
static const unsigned char exchanges_js[] = {
#embed "files/exchanges.js"
};
static const unsigned char format_js[] = {
#embed "files/format.js"
};
static const unsigned char groups_js[] = {
#embed "files/groups.js"
};
static const unsigned char icon_svg[] = {
#embed "files/icon.svg"
};
static const unsigned char icons_js[] = {
#embed "files/icons.js"
};
static const unsigned char index_html[] = {
#embed "files/index.html"
};
static const unsigned char limits_js[] = {
#embed "files/limits.js"
};
static const unsigned char message_js[] = {
#embed "files/message.js"
};
static const unsigned char messages_js[] = {
#embed "files/messages.js"
};
static const unsigned char openapi_diagnostics_json[] = {
#embed "files/openapi/diagnostics.json"
};
static const unsigned char openapi_backups_json[] = {
#embed "files/openapi/backups.json"
};
static const unsigned char openapi_tiering_json[] = {
#embed "files/openapi/tiering.json"
};
static const unsigned char openapi_shards_json[] = {
#embed "files/openapi/shards.json"
};
static const unsigned char openapi_transactions_json[] = {
#embed "files/openapi/transactions.json"
};
static const unsigned char openapi_channels_json[] = {
#embed "files/openapi/channels.json"
};
static const unsigned char openapi_json[] = {
#embed "files/openapi.json"
};
static const unsigned char openapi_definitions_json[] = {
#embed "files/openapi/definitions.json"
};
static const unsigned char openapi_moves_json[] = {
#embed "files/openapi/moves.json"
};
static const unsigned char openapi_policies_json[] = {
#embed "files/openapi/policies.json"
};
static const unsigned char openapi_subscriptions_json[] = {
#embed "files/openapi/subscriptions.json"
};
static const unsigned char overview_js[] = {
#embed "files/overview.js"
};
static const unsigned char parts_css[] = {
#embed "files/parts.css"
};
static const unsigned char parts_js[] = {
#embed "files/parts.js"
};
static const unsigned char payload_js[] = {
#embed "files/payload.js"
};
static const unsigned char policies_js[] = {
#embed "files/policies.js"
};
static const unsigned char question_js[] = {
#embed "files/question.js"
};
static const unsigned char queues_js[] = {
#embed "files/queues.js"
};
static const unsigned char route_js[] = {
#embed "files/route.js"
};
static const unsigned char topics_js[] = {
#embed "files/topics.js"
};
static const unsigned char trace_js[] = {
#embed "files/trace.js"
};
static const unsigned char troubleshooting_js[] = {
#embed "files/troubleshooting.js"
};
static const unsigned char troubleshooting_md[] = {
#embed "../../Handbook/Operations/Troubleshooting.md"
};
static const unsigned char users_js[] = {
#embed "files/users.js"
};
static const unsigned char pending_js[] = {
#embed "files/pending.js"
};

#define FILE_OF(name, bytes) {name, bytes, sizeof bytes}

const holdfast_web_ui_file holdfast_web_ui_files[] = {
    FILE_OF("actions.js", actions_js),
    FILE_OF("api.js", api_js),
    FILE_OF("app.js", app_js),
    FILE_OF("base.css", base_css),
    FILE_OF("chart.js", chart_js),
    FILE_OF("connections.js", connections_js),
    FILE_OF("doctor.js", doctor_js),
    FILE_OF("dom.js", dom_js),
    FILE_OF("exchanges.js", exchanges_js),
    FILE_OF("format.js", format_js),
    FILE_OF("groups.js", groups_js),
    FILE_OF("icon.svg", icon_svg),
    FILE_OF("icons.js", icons_js),
    FILE_OF("index.html", index_html),
    FILE_OF("limits.js", limits_js),
    FILE_OF("message.js", message_js),
    FILE_OF("messages.js", messages_js),
    FILE_OF("openapi/diagnostics.json", openapi_diagnostics_json),
    FILE_OF("openapi.json", openapi_json),
    FILE_OF("openapi/definitions.json", openapi_definitions_json),
    FILE_OF("openapi/backups.json", openapi_backups_json),
    FILE_OF("openapi/tiering.json", openapi_tiering_json),
    FILE_OF("openapi/shards.json", openapi_shards_json),
    FILE_OF("openapi/transactions.json", openapi_transactions_json),
    FILE_OF("openapi/channels.json", openapi_channels_json),
    FILE_OF("openapi/moves.json", openapi_moves_json),
    FILE_OF("openapi/policies.json", openapi_policies_json),
    FILE_OF("openapi/subscriptions.json", openapi_subscriptions_json),
    FILE_OF("overview.js", overview_js),
    FILE_OF("parts.css", parts_css),
    FILE_OF("parts.js", parts_js),
    FILE_OF("payload.js", payload_js),
    FILE_OF("policies.js", policies_js),
    FILE_OF("question.js", question_js),
    FILE_OF("queues.js", queues_js),
    FILE_OF("route.js", route_js),
    FILE_OF("topics.js", topics_js),
    FILE_OF("trace.js", trace_js),
    FILE_OF("troubleshooting.js", troubleshooting_js),
    FILE_OF("Troubleshooting.md", troubleshooting_md),
    FILE_OF("users.js", users_js),
    FILE_OF("pending.js", pending_js),
};

const size_t holdfast_web_ui_file_count = sizeof holdfast_web_ui_files / sizeof holdfast_web_ui_files[0];

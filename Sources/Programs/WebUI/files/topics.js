// The list of topics, and one topic.

import { changeSetting, createTopic, deleteTopic, growTopic, sendMessage } from "./actions.js";
import { get, poll, watch } from "./api.js";
import { bar, chart, growth } from "./chart.js";
import { h } from "./dom.js";
import { byteRate, bytes, count, duration, plural, printable, rate } from "./format.js";
import { groupColumns } from "./groups.js";
import { messagesPanel } from "./messages.js";
import {
  amount, badge, button, callout, card, counter, dedupFigures, empty, figures, flow, heading, listing, loaded, menu,
  muted, PAGE_ROWS, pageOfRows, pager, parent, table, tabs,
} from "./parts.js";
import { link, route } from "./route.js";
import { transactionTable } from "./pending.js";

// Settings that people change most often. They come first.
const MAIN_SETTINGS = ["retention.ms", "retention.bytes", "cleanup.policy", "max.message.bytes", "min.insync.replicas"];

const retention = ({ retentionMilliseconds: time }) => (time < 0 ? "no limit" : duration(time));
const rateOf = (answer, { id, traffic }, name) => counter(`topic ${id} ${name}`, answer, traffic[name], traffic.nodes);
const flowIn = (answer, topic) => flow(rateOf(answer, topic, "messagesIn"), "blue");
const flowOut = (answer, topic) => flow(rateOf(answer, topic, "messagesOut"), "teal");
const badges = (topic) => [topic.internal && badge("internal"), topic.compacted && badge("compacted", "violet"),
  topic.shards?.length > 1 && badge(`spread: shards ${topic.shards.join(", ")}`, "blue")];
const isTiered = (topic) => topic.remoteBytes !== null;
const REMOTE_SIZE = { title: "In the bucket", look: "number", cell: (row) => amount(row.remoteBytes ?? 0, bytes) };
/** Nodes that must have a record before acks=all confirms it, as in "2 of 3". */
const quorum = ({ copies, partitions: [first] }) => (first ? `${copies} of ${first.replicas.length}` : count(copies));

const sizes = (topic) => (isTiered(topic)
  ? [["On each node", bytes(topic.bytes)], ["Only in the bucket", bytes(topic.remoteBytes)]]
  : [["Size", bytes(topic.bytes)]]);

export function topicsView() {
  const answer = poll("topics", pageOfRows());
  const { data } = answer;
  const below = data && `${plural(data.total, "topic")} · ${plural(data.records, "message")} · ${bytes(data.bytes)}`;
  return [
    heading({ title: "Topics", below }, button("Create topic", createTopic, { look: "primary", symbol: "plus" })),
    loaded(answer, () => listing({
      what: "topics", total: data.total, rows: data.topics, key: (topic) => topic.id, leads: true,
      none: empty("No topics yet", "Create one here, or let a Kafka producer write to one."),
      columns: [
        {
          title: "Name", sort: "name", look: "name",
          cell: (topic) => [h("a", { href: link("topic", { name: topic.name }) }, topic.name), badges(topic)],
        },
        { title: "Partitions", look: "number", wide: true, cell: (topic) => count(topic.partitions) },
        { title: "Messages", sort: "records", look: "number", cell: (topic) => amount(topic.records) },
        { title: "Size", sort: "bytes", look: "number", cell: (topic) => amount(topic.bytes, bytes) },
        ...(data.topics.some(isTiered) ? [REMOTE_SIZE] : []),
        { title: "In", look: "number flow", cell: (topic) => flowIn(data, topic) },
        { title: "Out, all readers", look: "number flow", wide: true, cell: (topic) => flowOut(data, topic) },
        { title: "Retention", look: "number", wide: true, cell: (topic) => muted(retention(topic)) },
      ],
    })),
  ];
}

export function topicView() {
  const { name, tab, start } = route();
  const answer = poll("topic", { name, start: tab === "partitions" ? start : null, limit: PAGE_ROWS });
  const { data } = answer;
  const source = data && { name, topic: name, partitions: data.total, ends: data.partitions };
  // The charts fill while other tabs are open.
  const charts = data && traffic(data);
  return [
    heading({ title: name, above: parent("topics", "Topics"), badges: data && badges(data) }, data && [
      button("Send message", () => sendMessage(source), { look: "primary", symbol: "send" }),
      menu(["Add partitions", () => growTopic(data)], ["Delete topic", () => deleteTopic(data), "critical"]),
    ]),
    loaded(answer, (topic) => [
      figures(["Messages", count(topic.records)], ...sizes(topic), ["Retention", retention(topic)],
        ["Quorum", quorum(topic)], ["In", flowIn(topic, topic)],
        ["Out", flowOut(topic, topic)]),
      dedupFigures(topic),
      topic.heldBy && holder(topic.heldBy),
      topic.transactions.length > 0
        && card("Open transactions that consumers are waiting for", null, transactionTable(topic.transactions)),
      tabs(
        { id: "messages", label: "Messages", content: () => messagesPanel(source) },
        { id: "traffic", label: "Traffic", content: () => charts },
        { id: "partitions", label: "Partitions", tally: topic.total, content: () => partitions(topic) },
        { id: "groups", label: "Groups", content: () => readers(topic) },
        { id: "settings", label: "Settings", content: () => settings(topic) }),
    ]),
  ];
}

function holder({ group, unread, beyondRetention }) {
  const who = group === null ? "a group" : `group ${printable(group)}`;
  return callout(beyondRetention ? "warning" : "neutral",
    `The topic is keeping ${plural(unread, "message")} for ${who}.`,
    beyondRetention > 0 && `Retention would have deleted ${count(beyondRetention)} of them.`,
    group !== null && h("a", { href: link("group", { name: group }) }, "Show group"));
}

function traffic(topic) {
  const load = () => get("history/named", { kind: "topic", name: topic.name });
  const lists = watch(`history of topic ${topic.id}`, "", load, false).data?.nodes ?? [];
  ["messagesIn", "messagesOut", "bytesIn", "bytesOut"]
    .forEach((name, index) => rateOf(topic, topic, name).begin(growth(lists, 1 + index)));
  const both = (title, what, format) => chart({
    title, format, look: "large", showsGaps: true,
    lines: [{ label: "In", series: rateOf(topic, topic, `${what}In`), tone: "blue" },
      { label: "Out", series: rateOf(topic, topic, `${what}Out`), tone: "teal" }],
  });
  return [
    h("div.columns", both("Messages per second", "messages", rate),
      both("Bytes per second, as stored", "bytes", byteRate)),
    h("p.muted", "Out counts what all consumers fetch. Charts keep five minutes."),
  ];
}

function partitions(topic) {
  const largest = Math.max(1, ...topic.partitions.map((row) => row.bytes));
  const size = (row) => h("span.measure", bytes(row.bytes), bar(row.bytes / largest));
  const messages = ({ partition }) => link("topic", { name: topic.name, partition });
  return card("Partitions", pager(topic.total),
    table([
      { title: "Partition", look: "name", cell: (row) => h("a", { href: messages(row) }, row.partition) },
      { title: "First offset", look: "number", wide: true, cell: (row) => count(row.start) },
      { title: "Next offset", look: "number", cell: (row) => count(row.end) },
      { title: "Messages", look: "number", cell: (row) => amount(row.end - row.start) },
      { title: "Size", look: "number flow", cell: size },
      ...(isTiered(topic) ? [REMOTE_SIZE] : []),
      { title: "In sync", look: "number", wide: true, cell: (row) => `${row.inSync.length} of ${row.replicas.length}` },
    ], topic.partitions, { key: (row) => row.partition, leads: true }));
}

function readers(topic) {
  return loaded(poll("groups", { topic: topic.name, start: route().start, limit: PAGE_ROWS }), (data) => {
    const { name, members, lag, behind, reads, outlook } = groupColumns(data, data.groups, topic.name);
    return card("Groups that read this topic", pager(data.total), data.total
      ? table([name, members, lag, behind, reads, outlook], data.groups, { key: (group) => group.name, leads: true })
      : empty("No group has committed an offset here"));
  });
}

/** A setting's value in other units, if that is easier to read. */
function meaning({ name, value }) {
  if (/^(local\.)?retention\./.test(name) && value === "-1") return "no limit";
  if (!(Number(value) >= 1000)) return null;
  if (!Number.isSafeInteger(Number(value))) return "no limit";
  const format = { ms: duration, bytes }[name.split(".").at(-1)];
  return format?.(Number(value));
}

function settings(topic) {
  const isSet = (row) => row.name in topic.settings;
  const change = (row) =>
    button("Change", () => changeSetting(topic, row), { look: "small", "aria-label": `Change ${row.name}` });
  const value = (row) => (meaning(row) ? h("span", { title: row.value }, meaning(row)) : row.value);
  const origin = (row) => (isSet(row) ? badge("changed", "blue") : badge("default"));
  const weight = (row) => (MAIN_SETTINGS.length + 1) * isSet(row) + MAIN_SETTINGS.toReversed().indexOf(row.name);
  const rows = (some) => table([
    { title: "Setting", look: "name", cell: (row) => [h("strong", row.name), h("p.muted", row.help)] },
    { title: "Value", look: "name setting", cell: (row) => [value(row), origin(row)] },
    { title: "Action", isUntitled: true, look: "number", cell: change },
  ], some.toSorted((one, other) => weight(other) - weight(one)), { key: (row) => row.name, look: "settings" });
  const idle = topic.allSettings.filter((row) => row.help.startsWith("Kept for tools") && !isSet(row));
  return h("section.card", rows(topic.allSettings.filter((row) => !idle.includes(row))),
    h("details", h("summary", `${plural(idle.length, "setting")} of Kafka that have no effect here`), rows(idle)));
}

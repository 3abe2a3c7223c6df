// Follows one message: where it is in the log, which nodes have it on disk, and whether it has committed.

import { poll } from "./api.js";
import { h } from "./dom.js";
import { count, duration, plural, sentence } from "./format.js";
import { icon } from "./icons.js";
import { messageParts, oneMessage } from "./message.js";
import { callout, card, empty, field, heading, loaded, muted, submitted } from "./parts.js";
import { go, link, route } from "./route.js";

export function traceView() {
  const { topic, partition = 0, offset, producer, epoch, sequence, vhost, id, message } = route();
  const number = (label, name, value) => field(label, name, { type: "number", min: 0, value, required: true });
  const form = (...fields) => h("form.inline", { onsubmit: submitted((values) => go(link("trace", values))) },
    field("Topic", "topic", { value: topic, required: true }), number("Partition", "partition", partition), fields,
    h("button.button.primary", "Trace"));
  const record = { topic, partition, "producer-id": producer, epoch, sequence };
  return [
    heading({ title: "Trace a message", below: "Did it commit, and which nodes have it on disk?" }),
    h("section.card", form(number("Offset", "offset", offset)),
      h("details", { open: Boolean(producer) },
        h("summary", "No offset, because an idempotent producer got no response? Search by its sequence number."),
        form(number("Producer id", "producer", producer), number("Epoch", "epoch", epoch ?? 0),
          number("Sequence", "sequence", sequence))),
      h("details", { open: Boolean(message) },
        h("summary", "Only have the id that its producer gave it? A topic or queue with deduplication can look it up."),
        h("form.inline", { onsubmit: submitted((values) => go(link("trace", values))) },
          field("Topic or queue", "topic", { value: topic, required: true }),
          field("Message id", "message", { value: message, required: true }), h("button.button.primary", "Ask"))),
      h("details", { open: Boolean(id) },
        h("summary", "Only have a RocketMQ offset message id? It identifies the topic, too."),
        h("form.inline", { onsubmit: submitted((values) => go(link("trace", values))) },
          field("Offset message id", "id", { value: id, required: true }), h("button.button.primary", "Look up")))),
    id && loaded(poll("messages", { id: id.trim(), maxBytes: 0 }), traceFound),
    !topic && !id && empty("Specify a message here", "Or open one in a topic or queue, and choose Trace."),
    topic && offset && loaded(poll("trace", { topic, partition, offset }), (trace) => result(trace, vhost)),
    topic && producer && loaded(poll("outcome", record), (answer) => outcome(answer, topic, partition)),
    topic && message
      && loaded(poll("outcome", { topic, "message-id": message }), (found) => outcome(found, topic, found.partition)),
  ];
}

function traceFound({ topic, messages: [message] }) {
  if (!message) return empty("The message was deleted");
  return loaded(poll("trace", { topic, partition: message.partition, offset: message.offset }), result);
}

const REASONS = {
  "dedup-off": "The topic does not remember ids. Set holdfast.dedup.window.ms.",
  "generated-id": "A UNIQ_KEY identifies a message only together with its body. Search the topic for this id.",
  "window-shortened": "The memory limit has shortened the deduplication window.",
  "too-few-copies": "A majority has it, but perhaps fewer nodes than min.insync.replicas. Keep your copy.",
};

function outcome({ outcome, offset, reason, windowMilliseconds }, topic, partition) {
  const trace = h("a", { href: link("trace", { topic, partition, offset }) }, `Trace offset ${offset}`);
  switch (outcome) {
    case "committed": return callout("ok", "Yes, it is committed.", "Do not send it again.", trace);
    case "pending": return callout("warning", "Not yet.", REASONS[reason] ?? "It is not committed, but still can be.");
    case "never": return callout("critical", "No.", "It is not committed, and late copies will be refused.");
    case "absent":
      return callout("critical", `Not in the last ${duration(windowMilliseconds)}.`,
        "If you send it, it will be stored.");
    default: return callout("warning", "That is not known.", reason && (REASONS[reason] ?? sentence(reason)));
  }
}

function verdict({ state, nodes, fromLeader, node, transaction }) {
  const copies = nodes.filter((one) => one.onDisk).length;
  if (transaction === "aborted") return ["critical", "No, its transaction was aborted.", "It stays in the log."];
  if (transaction === "open") return ["warning", "Not yet: its transaction is open.", "It is in the log."];
  if (transaction === "marker") return ["warning", "This offset has no message.", "It ends a transaction."];
  if (state === "committed") {
    return ["ok", "Yes, it is committed.", `${copies} of ${plural(nodes.length, "node")} confirm it is on disk.`];
  }
  if (state === "deleted") return ["warning", "It was committed, and later deleted.", "The log does not have it."];
  if (fromLeader) return ["critical", "No committed message has this offset.", "It may still be written."];
  return ["warning", "That is not known without a leader.", `Node ${node} knows of no commit at this offset.`];
}

function result(trace, vhost) {
  const { topic, partition, offset, state } = trace;
  const [tone, answer, text] = verdict(trace);
  return [
    h("section.callout.verdict", { class: tone }, h("header", icon(tone),
      h("div", h("h2", answer), h("p.muted", `${topic}, partition ${partition}, offset ${offset} · ${text}`)))),
    state === "committed" && trace.transaction !== "marker" && h("div.columns",
      card("Replication", null, steps(trace)),
      card("The message", null, messageParts(oneMessage(topic, partition, offset), vhost))),
  ];
}

function copy({ id, onDisk, voter }) {
  const [tone, words] = { true: ["ok", "on disk"], false: ["warning", "not yet"] }[onDisk]
    ?? ["neutral", "no response"];
  return h("li", { key: id, class: tone }, h("span.state", h("span.dot"), h("strong", `Node ${id}`)),
    !voter && muted("learner"), h("span.toned", words));
}

function steps({ index, entryTerm, commit, majority, nodes, settled, transaction }) {
  const step = (isDone, title, text, more) => h("li", { class: isDone ? "ok" : "neutral" },
    icon(isDone ? "ok" : "pending"), h("h3", title), h("p.muted", text), more);
  const applied = nodes.filter((node) => node.applied);
  return h("ol.steps",
    step(true, "Appended to the log", index === null ? "Its log entry is not known."
      : `It is in log entry ${count(index)}, written in term ${entryTerm}.`),
    step(true, "Written to disk", `A commit needs ${plural(majority, "node")}.`, h("ul.copies", nodes.map(copy))),
    step(true, "Committed in the log", `The log is committed up to entry ${count(commit)}.`),
    transaction === "open" || transaction === "aborted"
      ? step(false, `Its transaction is ${transaction}`, "Consumers with read_committed do not get it.")
      : step(applied.length > 0, "Readable", `It can be read on ${plural(applied.length, "node")}.`),
    settled !== null && step(settled, settled ? "Left its queue" : "Still in its queue",
      settled ? "It was acked, dead-lettered or dropped." : "No consumer has acked it yet."));
}

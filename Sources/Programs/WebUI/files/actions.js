// Everything that the web UI can change. Each function opens a question; nothing happens before the user confirms.

import { post } from "./api.js";
import { h } from "./dom.js";
import { count, plural, printable } from "./format.js";
import { field, table } from "./parts.js";
import { ask } from "./question.js";
import { go, link, queueLink } from "./route.js";

const HOUR = 3_600_000;
const MOST_REDRIVEN = 1000;
const MOST_MOVED = 50_000;

const optionalNumber = (text) => (text ? Number(text) : undefined);

/** A number, true or false if the text is one. Double quotes keep it a text. */
export const typed = (value) => (/^(0|-?[1-9]\d*|true|false|".*")$/.test(value) ? JSON.parse(value) : value);

/** An object from lines of the form name=value. */
export function pairs(text, convert = (value) => value) {
  return Object.fromEntries(text.split("\n").filter((line) => line.trim()).map((line) => {
    const [, name, value] = line.match(/^([^=]+)=(.*)$/) ?? [];
    if (!name) throw new Error(`“${line}” does not have the form name=value.`);
    return [name.trim(), convert(value.trim())];
  }));
}

/** Asks before something is destroyed. The user must type its name. */
export function askToDestroy(name, question) {
  ask({
    ...question, isDangerous: true, fields: () => field("Type its name to confirm", "name", { required: true }),
    run(values) {
      if (![name, printable(name)].includes(values.name)) throw new Error(`The name is “${printable(name)}”.`);
      return question.run();
    },
  });
}

export const createTopic = () => ask({
  title: "Create a topic?", text: "Every node keeps a copy of it.", confirm: "Create topic",
  fields: () => [
    field("Name", "name", { required: true }),
    h("div.pair",
      field("Partitions", "partitions", { type: "number", min: 1, value: 1, required: true }),
      field("Keep messages for", "retention", {
        options: [["", "the default time"], [HOUR, "1 hour"], [24 * HOUR, "1 day"], [168 * HOUR, "7 days"],
          [720 * HOUR, "30 days"], [-1, "ever"]],
      })),
    field("Other settings", "settings", { rows: 2, placeholder: "cleanup.policy=compact", hint: "One per line." }),
  ],
  async run({ name, partitions, retention, settings }) {
    const all = { ...(retention && { "retention.ms": retention }), ...pairs(settings) };
    await post("topic/create", { name, partitions: Number(partitions), settings: all });
    go(link("topic", { name }));
    return `Topic ${name} was created.`;
  },
});

/** `kind` is "topic" or "group". */
export const changeSetting = (owner, setting, kind = "topic") => ask({
  title: `Change ${setting.name} of ${owner.name}?`, text: setting.help, confirm: "Change setting",
  fields: () => field("Value", "value", {
    value: owner.settings[setting.name], placeholder: setting.default,
    hint: `Leave it empty for the default, ${setting.default}.`
      + (kind === "topic" ? " The change applies immediately, even to stored messages." : ""),
  }),
  async run({ value }) {
    await post(`${kind}/configure`, { name: owner.name, settings: { [setting.name]: value.trim() || null } });
    return `${setting.name} is now ${value.trim() || setting.default}.`;
  },
});

export const growTopic = ({ name, total }) => ask({
  title: `Add partitions to ${name}?`, confirm: "Add partitions",
  text: `It has ${plural(total, "partition")}. Afterwards, producers may send a key to a different partition. `
    + "Partitions cannot be removed.",
  fields: () =>
    field("Total partitions", "partitions", { type: "number", min: total + 1, value: total + 1, required: true }),
  async run({ partitions }) {
    await post("topic/grow", { name, partitions: Number(partitions) });
    return `${name} has ${partitions} partitions.`;
  },
});

export const deleteTopic = ({ name, records }) => askToDestroy(name, {
  title: `Delete topic ${name}?`, confirm: "Delete topic",
  text: `This deletes ${plural(records, "message")} on all nodes. It cannot be undone.`,
  async run() {
    await post("topic/delete", { name });
    go(link("topics"));
    return `Topic ${name} was deleted.`;
  },
});

/** `source` is a topic or queue, as messages.js describes it. */
export const sendMessage = ({ name, topic, partitions, queue }) => ask({
  title: `Send a message to ${name}?`, text: "Consumers get it like any other message.", confirm: "Send message",
  fields: () => [
    !queue && h("div.pair", field("Key", "key", { placeholder: "none" }),
      field("Partition", "partition", { type: "number", min: 0, max: partitions - 1, placeholder: "by key" })),
    field("Value", "value", { rows: 6, placeholder: '{"hello": "world"}' }),
    field("Headers", "headers", { rows: 2, placeholder: "name=value", hint: "One per line." }),
  ],
  async run({ key, partition, value, headers }) {
    const message = { topic, key: key || null, partition: optionalNumber(partition), value, headers: pairs(headers) };
    const sent = await post("message/send", message);
    go(`${queue ? queueLink(queue) : link("topic", { name })}&open=${sent.partition}-${sent.offset}`);
    return `The message was stored at offset ${sent.offset}${queue ? "" : ` of partition ${sent.partition}`}.`;
  },
});

export const createQueue = () => ask({
  title: "Create a queue?", text: "It is durable, and every node keeps a copy of it.", confirm: "Create queue",
  fields: () => [
    h("div.pair", field("Name", "name", { required: true }),
      field("Virtual host", "vhost", { value: "/", required: true })),
    field("Arguments", "rules", { rows: 2, placeholder: "x-message-ttl=60000", hint: "One per line." }),
  ],
  async run({ name, vhost, rules }) {
    await post("queue/declare", { name, vhost, arguments: pairs(rules, typed) });
    go(queueLink({ name, vhost }));
    return `Queue ${name} was declared.`;
  },
});

/** `kind` is "queue" or "exchange". */
export const mute = ({ kind, name, vhost }, mutes = true) => ask({
  title: `${mutes ? "Mute" : "Unmute"} ${kind} ${printable(name)}?`, confirm: mutes ? "Mute" : "Unmute",
  text: mutes ? "The overview will no longer warn anybody about it. You can undo this under Queues, Muted."
    : "The overview will warn about it again.",
  async run() {
    await post(mutes ? "mute" : "unmute", { kind, name, vhost });
    return `The warnings are ${mutes ? "muted" : "on"}.`;
  },
});

const redriveLimit = (available, most = MOST_REDRIVEN) => field("At most this many", "limit", {
  type: "number", min: 1, max: most, value: Math.min(available || 1, most), required: true,
});

/** Moves the message at `offset`, or else the oldest `limit` messages. Returns a text that tells what was done. */
async function transfer(path, request, offset, limit) {
  const choice = offset === undefined ? { limit: Number(limit) } : { offsets: [offset] };
  const { moved, left, obstacle } = await post(path, { ...request, ...choice });
  if (!moved && obstacle) throw new Error(`Nothing was moved, because ${obstacle}.`);
  if (!moved && choice.offsets) throw new Error("A consumer holds the message, or it is gone.");
  return `${plural(moved, "message")} ${request.to ? "moved" : "moved back"}.`
    + (obstacle ? ` ${count(left)} stay because ${obstacle}.` : "");
}

export const redrive = ({ name, vhost, ready }, offset) => ask({
  title: offset === undefined ? `Move the dead letters in ${name} back?` : `Move message ${offset} back?`,
  confirm: offset === undefined ? "Move them back" : "Move it back",
  text: "A dead letter returns to the queue that it came from, and an unroutable message is routed again.",
  fields: () => offset === undefined && redriveLimit(ready, MOST_MOVED),
  run: ({ limit }) => transfer("queue/redrive", { name, vhost }, offset, limit),
});

export const moveMessages = ({ name, vhost, ready, errorsOf }, offset) => ask({
  title: offset === undefined ? `Move the messages in ${name}?` : `Move message ${offset}?`, confirm: "Move",
  text: "Messages keep their order and all their properties. Those that do not fit into the target stay here.",
  fields: () => [
    field("To queue", "to", { value: errorsOf ?? "", required: true }),
    offset === undefined && redriveLimit(ready, MOST_MOVED),
  ],
  run: ({ to, limit }) => transfer("queue/move", { name, vhost, to }, offset, limit),
});

export const deleteMessage = ({ name, vhost }, offset) => ask({
  title: `Delete message ${offset} of ${name}?`, confirm: "Delete message", isDangerous: true,
  text: "No consumer will receive it. It cannot be undone.",
  async run() {
    const { moved } = await post("queue/delete-messages", { name, vhost, offsets: [offset] });
    if (!moved) throw new Error("A consumer holds the message, or it is gone.");
    return "The message was deleted.";
  },
});

export const purgeQueue = ({ name, vhost, ready, pending }) => askToDestroy(name, {
  title: `Purge queue ${name}?`, confirm: "Purge queue",
  text: `This deletes all ready messages, currently ${count(ready)}. It cannot be undone.`
    + (pending > 0 ? ` It keeps ${plural(pending, "message")} in the queue's pending list.` : ""),
  run: async () => `${plural((await post("queue/purge", { name, vhost })).messages, "message")} deleted.`,
});

export const deleteQueue = ({ name, vhost, ready, unacked, pending }) => askToDestroy(name, {
  title: `Delete queue ${name}?`, confirm: "Delete queue",
  text: `This deletes its bindings and ${plural(ready + unacked + pending, "message")}. It cannot be undone.`,
  async run() {
    await post("queue/delete", { name, vhost });
    go(link("queues"));
    return `Queue ${name} was deleted.`;
  },
});

export const resetOffsets = (group) => ask({
  title: `Reset the offsets of ${group.name}?`, confirm: "Show new offsets",
  text: "The group must have no consumers. You will see the new offsets before anything changes.",
  fields: ({ to }) => [
    h("div.pair",
      field("Topic", "topic", { options: [...new Set(group.progress.map((row) => row.topic))].map((t) => [t, t]) }),
      field("Partition", "partition", { type: "number", min: 0, placeholder: "all" })),
    h("div.pair",
      field("Continue from", "to", {
        options: [["earliest", "the oldest message"], ["latest", "the end"], ["time", "a time"],
          ["offset", "an offset"]],
      }),
      to === "time" && field("Local time", "time", { type: "datetime-local", step: 1, required: true }),
      to === "offset" && field("Offset", "offset", { type: "number", min: 0, required: true })),
  ],
  async run({ topic, partition, to, time, offset }) {
    const target = time ? { time: new Date(time).getTime() } : { to: optionalNumber(offset) ?? to };
    const request = { name: group.name, topic, partition: optionalNumber(partition), ...target };
    return confirmReset(group, request, (await post("group/reset-offsets", { ...request, dryRun: true })).offsets);
  },
});

function confirmReset(group, request, offsets) {
  const present = ({ topic, partition }) =>
    group.progress.find((row) => row.topic === topic && row.partition === partition)?.committed;
  const effect = (row) => {
    const distance = row.nextOffset - (present(row) ?? NaN);
    if (!distance) return distance === 0 ? "no change" : "";
    return distance > 0 ? `skips ${count(distance)}` : `reads ${count(-distance)} again`;
  };
  return {
    title: `Move ${group.name} to these offsets?`, text: `These are offsets of ${request.topic}.`
      + (group.shared ? " All later messages will be redelivered, even those that were acknowledged." : ""),
    confirm: "Reset offsets", isDangerous: true,
    fields: () => h("div.card", table([
      { title: "Partition", cell: (row) => row.partition },
      { title: "Now", look: "number", cell: (row) => count(present(row)) },
      { title: "New", look: "number", cell: (row) => count(row.nextOffset) },
      { title: "Effect", cell: effect },
    ], offsets)),
    run: async () => `${plural((await post("group/reset-offsets", request)).offsets.length, "offset")} reset.`,
  };
}

export const redriveGroup = ({ name, deadLetters, shared }) => ask({
  title: `Redeliver the dead letters of ${name}?`, confirm: "Move them back",
  text: "Only this group receives them, oldest first. Their retry counts are reset."
    + (shared ? " For Kafka consumers, a dead letter stays if its topic no longer keeps the original." : ""),
  fields: () => redriveLimit(deadLetters),
  async run({ limit }) {
    const { moved, left } = await post("group/redrive", { name, limit: Number(limit) });
    return `${plural(moved, "message")} moved back.${left ? ` ${count(left)} left.` : ""}`;
  },
});

function endParked({ offset, transactionId }, verb, done, question) {
  ask({
    ...question,
    async run() {
      const { topicDeleted } = await post(`half-message/${verb}`, { offset, transactionId });
      return `The message was ${topicDeleted ? "dropped, because its topic was deleted" : done}.`;
    },
  });
}

export const commitParked = (message) => endParked(message, "commit", "committed", {
  title: `Commit transaction ${printable(message.transactionId)}?`, confirm: "Commit message",
  text: "Consumers will then receive the message. Do this if the producer's own transaction succeeded. "
    + "It cannot be undone.",
});

export const rollBackParked = (message) => endParked(message, "rollback", "rolled back", {
  title: `Roll back transaction ${printable(message.transactionId)}?`, confirm: "Discard message", isDangerous: true,
  text: "Consumers will never receive the message. Do this if the producer's own transaction failed. "
    + "It cannot be undone.",
});

export const abortTransaction = ({ name, number }) => ask({
  title: `Abort transaction ${printable(name)}?`, confirm: "Abort transaction", isDangerous: true,
  text: "Consumers of committed records will never receive its records, and its producer's commit will fail. "
    + "It cannot be undone.",
  async run() {
    await post("transaction/abort", { name, number });
    return "The transaction was aborted.";
  },
});

export const deleteGroup = ({ name }) => askToDestroy(name, {
  title: `Delete group ${name}?`, confirm: "Delete group",
  text: "This deletes its committed offsets. The messages are kept. The group must have no consumers.",
  async run() {
    await post("group/delete", { name });
    go(link("groups"));
    return `Group ${name} was deleted.`;
  },
});

export const handOver = (leader, node) => ask({
  title: `Transfer leadership to node ${node}?`, confirm: "Hand over",
  text: `Node ${leader} is the current leader. Writes pause for a moment, and AMQP clients must reconnect. `
    + "No acknowledged message is lost.",
  async run() {
    await post("cluster/transfer", { node });
    return `Node ${leader} is transferring leadership to node ${node}.`;
  },
});

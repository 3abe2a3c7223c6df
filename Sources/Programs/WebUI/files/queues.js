// The list of queues, and one queue.

import { createQueue, deleteQueue, moveMessages, mute, purgeQueue, redrive, sendMessage } from "./actions.js";
import { get, poll, watch } from "./api.js";
import { bar, chart, growth, history } from "./chart.js";
import { h } from "./dom.js";
import { age, brief, bytes, count, plural, printable, rate } from "./format.js";
import { messagesPanel } from "./messages.js";
import {
  amount, badge, button, callout, card, counter, countsCard, dedupFigures, empty, facts, figures, flow, heading,
  listing, loaded, menu, muted, pageOfRows, parent, queueTabs, table, tabs,
} from "./parts.js";
import { exchangeLink, link, queueLink, route } from "./route.js";

export const queueKey = ({ vhost, name }) => JSON.stringify([vhost, name]);

const rateOf = (answer, queue, name) => counter(`queue ${queueKey(queue)} ${name}`, answer, queue[name]);

const DROP_REASONS = {
  rejected: "Rejected by a consumer", expired: "Expired", maxlen: "Over the length limit",
  no_route: "Dead letter without a route", target_full: "Dead letter for a full queue",
  cycle: "Dead letter in a cycle", purged: "Purged", deleted: "Deleted with the queue",
  unroutable: "Published to no queue", reply_lost: "Direct reply without a receiver",
  spare: "Spare, and too old or short of space",
};

const dropsCard = (drops = {}) => Object.keys(drops).length > 0 && card(
  "Dropped messages", null,
  facts(Object.entries(drops).map(([reason, number]) => [DROP_REASONS[reason] ?? reason, count(number)])));

/** The queue that gets the dead letters of `queue`, if its arguments name one. */
function deadLetterQueue({ vhost, arguments: own, effectiveArguments }) {
  const rules = effectiveArguments ?? own;
  const name = rules["x-dead-letter-routing-key"];
  return rules["x-dead-letter-exchange"] === "" && typeof name === "string" ? { name, vhost } : null;
}

/** A queue of `answer` whose dead letters go to `queue`. */
const feederOf = (answer, queue) =>
  answer.queues.find((other) => other.vhost === queue.vhost && deadLetterQueue(other)?.name === queue.name);

const isStream = (queue) => queue.arguments["x-queue-type"] === "stream";

const badges = (queue) => [
  queue.vhost !== "/" && badge(`in ${printable(queue.vhost)}`, "blue"), queue.exclusive && badge("exclusive"),
  queue.autoDelete && badge("auto-delete"), queue.alarm && badge("alarm", "warning"),
  queue.counts.level === "warning" && badge(queue.counts.text.toLowerCase(), "warning"),
  queue.policy && h("span.wide-only", badge(`policy ${printable(queue.policy)}`, "violet")),
  queue.muted && badge("muted"), isStream(queue) && badge("stream"),
];

/** Columns for the queues in `answer`, by name. */
export function queueColumns(answer) {
  const most = Math.max(1, ...answer.queues.map((queue) => queue.ready));
  const toneOf = (queue) => (queue.counts.level === "warning" ? "warning" : "blue");
  const consumers = (queue) => amount(answer.fromLeader ? queue.consumers : null);
  const flowOf = (name, tone) => (queue) => flow(rateOf(answer, queue, name), tone);
  const name = (queue) => [h("a", { href: queueLink(queue) }, printable(queue.name)), badges(queue),
    (feederOf(answer, queue) || /^(dlq|holdfast\.unroutable)\d*\./.test(queue.name))
      && h("span.wide-only", badge("dead letters", "critical"))];
  return {
    name: { title: "Queue", look: "name", cell: name },
    ready: {
      title: "Ready", look: "number flow",
      cell: (queue) => h("span.measure", amount(queue.ready), bar(queue.ready / Math.max(most, 100), toneOf(queue))),
    },
    unacked: { title: "Unacked", look: "number", wide: true, cell: (queue) => amount(queue.unacked) },
    dropped: { title: "Dropped", look: "number", wide: true, cell: (queue) => amount(queue.dropped) },
    oldest: { title: "Oldest", look: "number", cell: (queue) => amount(queue.oldestMilliseconds, age) },
    consumers: { title: "Consumers", look: "number", cell: consumers },
    published: { title: "In", look: "number flow", wide: true, cell: flowOf("published", "blue") },
    delivered: { title: "Out", look: "number flow", wide: true, cell: flowOf("delivered", "teal") },
  };
}

export function queuesView() {
  const answer = poll("queues", pageOfRows());
  const below = answer.data && `${plural(answer.data.total, "queue")} · ${plural(answer.data.messages, "message")}`;
  return [
    heading({ title: "Queues", below }, button("Create queue", createQueue, { look: "primary", symbol: "plus" })),
    queueTabs(),
    loaded(answer, (data) => {
      const { name, ready, ...others } = queueColumns(data);
      return listing({
        what: "queues", total: data.total, rows: data.queues, key: queueKey, leads: true,
        none: empty("No queues yet", "Create one here, or let an AMQP client declare one."),
        columns: [{ ...name, sort: "name" }, { ...ready, sort: "messages" }, ...Object.values(others)],
      });
    }),
    dropsCard(answer.data?.drops),
  ];
}

export function queueView() {
  const { name, vhost } = route();
  const answer = poll("queue", { name, vhost });
  const { data } = answer;
  const source = data && { name, topic: data.topic, partitions: 1, queue: data };
  return [
    heading({ title: printable(name), above: parent("queues", "Queues"), badges: data && badges(data) },
      data?.topic && actions(data, source)),
    loaded(answer, (queue) => {
      const load = () => get("queue/history", { name, vhost });
      const samples = watch(`history of ${queueKey(queue)}`, "", load, false).data?.samples ?? [];
      const lines = [["In", "published", "blue"], ["Out", "delivered", "teal"], ["Acked", "acked", "violet"],
        ["Dead letters", "deadLettered", "critical"]]
        .map(([label, total, tone]) => ({ label, series: rateOf(queue, queue, total), tone }));
      const readyHistory = history(`queue ${queueKey(queue)} ready`);
      readyHistory.add(queue.time, queue.ready);
      readyHistory.begin(samples.map(([time, value]) => ({ time, value })));
      lines.forEach(({ series }, index) => series.begin(growth([samples], 2 + index)));
      const messages = () => (queue.topic ? messagesPanel(source)
        : h("div.card", empty("An exclusive queue shows its messages only to its own connection")));
      return [
        queue.alarm && callout("warning", "This queue needs attention", queue.alarm),
        queue.counts.level === "warning" && callout("warning", `${queue.counts.text}.`, queue.counts.blocker?.text),
        queue.restoredCopy && callout("neutral", "This queue is a restored copy.", "It uses no dead-letter exchange."),
        figures(["Ready", count(queue.ready)], ["Unacked", count(queue.unacked)],
          ["Oldest", age(queue.oldestMilliseconds)], ["Size", bytes(queue.bytes)],
          ...(queue.pending > 0 ? [["Pending", count(queue.pending)]] : []),
          ...(queue.spare > 0 ? [["Spare", count(queue.spare)]] : []),
          ...(queue.dropped > 0 ? [["Dropped", count(queue.dropped)]] : []),
          ...lines.slice(0, 2).map(({ label, series, tone }) => [label, flow(series, tone)])),
        countsCard(queue),
        dedupFigures(queue),
        tabs(
          { id: "messages", label: "Messages", content: messages },
          { id: "traffic", label: "Traffic", content: () => traffic(queue, readyHistory, lines) },
          { id: "consumers", label: "Consumers", tally: queue.consumers, content: () => consumers(queue) },
          { id: "settings", label: "Settings", content: () => settings(queue) }),
      ];
    }),
  ];
}

/** Moving messages comes first in an error queue, and in a queue whose newest message is a dead letter. */
function actions(queue, source) {
  const newest = async (known) =>
    known ?? (await get("messages", { topic: queue.topic, limit: 1, maxBytes: 0 })).messages[0];
  const hasDeadLetters = queue.ready > 0 && watch(`newest of ${queue.topic}`, "", newest).data?.death;
  const back = ["Move dead letters back", () => redrive(queue)];
  const move = ["Move messages", () => moveMessages(queue)];
  const send = ["Send message", () => sendMessage(source)];
  const byName = queue.ready > 0 && queue.wayBack && (queue.wayBack.includes(" --to ") ? move : back);
  const first = hasDeadLetters ? back : byName || send;
  return [
    button(...first, { look: "primary", symbol: first === send ? "send" : "back" }),
    menu(...[send, back, move].filter((action) => action !== first),
      [queue.muted ? "Unmute warnings" : "Mute warnings", () => mute({ ...queue, kind: "queue" }, !queue.muted)],
      ["Purge queue", () => purgeQueue(queue), "critical"], ["Delete queue", () => deleteQueue(queue), "critical"]),
  ];
}

function traffic(queue, readyHistory, lines) {
  const backlog = [{ label: "Ready", series: readyHistory, tone: "blue" }];
  const target = deadLetterQueue(queue);
  const dead = target ? h("a", { href: queueLink(target) }, count(queue.deadLettered)) : amount(queue.deadLettered);
  return [
    h("div.columns",
      chart({ title: "Messages per second", lines, format: rate, look: "large", showsGaps: true }),
      chart({ title: "Backlog", lines: backlog, format: brief, look: "large" })),
    h("h2", "Messages since the last leader change"),
    figures(["In", amount(queue.published)], ["Out", amount(queue.delivered)], ["Acked", amount(queue.acked)],
      ["Redelivered", amount(queue.redelivered)]),
    h("h2", "Messages that were removed without an ack"),
    figures(["Dead letters", dead], ["Dropped", amount(queue.dropped)]),
    dropsCard(queue.drops),
  ];
}

function consumers({ subscribers, consumers, fromLeader }) {
  const note = consumers > subscribers.length && muted(`the first ${subscribers.length}`);
  if (!fromLeader) return card("Consumers", null, empty("Consumers are not known without a leader"));
  return card("Consumers", note, subscribers.length ? table([
    { title: "Client", look: "name", cell: (row) => h("strong", row.client) },
    { title: "Consumer tag", look: "name", wide: true, cell: (row) => h("code", row.tag) },
    { title: "User", cell: (row) => row.user },
    { title: "Host", cell: (row) => row.host },
    { title: "Acknowledges", wide: true, cell: (row) => (row.acknowledges ? "yes" : badge("no", "warning")) },
  ], subscribers) : empty("No consumers", "Messages wait until a client subscribes."));
}

function settings(queue) {
  const yes = (flag) => (flag ? "yes" : "no");
  const rules = Object.entries(queue.effectiveArguments ?? queue.arguments).map(([name, value]) => {
    const text = JSON.stringify(value);
    return [name, [h("code", text), text !== JSON.stringify(queue.arguments[name]) && muted(" by the policy")]];
  });
  const note = queue.bindingCount > queue.bindings.length && muted(`the first ${queue.bindings.length}`);
  return h("div.columns",
    card("Declaration", null, facts([
      ["Virtual host", queue.vhost], ["Durable", yes(queue.durable)], ["Auto-delete", yes(queue.autoDelete)],
      ["Exclusive", yes(queue.exclusive)], queue.topic && ["Kafka topic", h("code", queue.topic)],
      queue.policy && ["Policy", h("a", { href: link("policies") }, printable(queue.policy))], ...rules,
    ])),
    card("Bindings", note, queue.bindings.length ? table([
      {
        title: "Exchange", look: "name",
        cell: ({ source }) => h("a", { href: exchangeLink({ name: source, vhost: queue.vhost }) }, printable(source)),
      },
      { title: "Routing key", look: "name", cell: (row) => h("code", row.key) },
      {
        title: "Arguments", look: "name",
        cell: (row) => (Object.keys(row.arguments).length ? h("code", JSON.stringify(row.arguments)) : muted("none")),
      },
    ], queue.bindings) : empty("No bindings", "The default exchange reaches the queue by its name.")));
}

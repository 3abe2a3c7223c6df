// The list of queues, and one queue.

import { createQueue, deleteQueue, purgeQueue, redrive, sendMessage } from "./actions.js";
import { poll } from "./api.js";
import { bar, chart, history } from "./chart.js";
import { h } from "./dom.js";
import { age, brief, bytes, count, plural, rate } from "./format.js";
import { messagesPanel } from "./messages.js";
import {
  amount, badge, button, card, counter, empty, facts, figures, flow, heading, listing, loaded, muted, pageOfRows,
  parent, state, table, tabs,
} from "./parts.js";
import { queueLink, route } from "./route.js";

export const queueKey = ({ vhost, name }) => JSON.stringify([vhost, name]);

const rateOf = (answer, queue, name) => counter(`queue ${queueKey(queue)} ${name}`, answer, queue[name]);

const badges = (queue) => [
  queue.vhost !== "/" && badge(`in ${queue.vhost}`, "blue"), queue.exclusive && badge("exclusive"),
  queue.autoDelete && badge("auto-delete"),
];

/** Columns for the queues in `answer`, by name. */
export function queueColumns(answer) {
  const most = Math.max(1, ...answer.queues.map((queue) => queue.ready));
  const consumers = ({ consumers, ready }) => {
    if (!answer.fromLeader) return amount(null);
    return consumers === 0 && ready > 0 ? state("none", "warning") : amount(consumers);
  };
  const flowOf = (name, tone) => (queue) => flow(rateOf(answer, queue, name), tone);
  return {
    name: {
      title: "Queue", look: "name", cell: (queue) => [h("a", { href: queueLink(queue) }, queue.name), badges(queue)],
    },
    ready: {
      title: "Ready", look: "number flow",
      cell: ({ ready }) => h("span.measure", amount(ready), bar(ready / Math.max(most, 100))),
    },
    unacked: { title: "Unacked", look: "number", wide: true, cell: (queue) => amount(queue.unacked) },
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
    loaded(answer, (data) => {
      const { name, ready, ...others } = queueColumns(data);
      return listing({
        what: "queues", total: data.total, rows: data.queues, key: queueKey, leads: true,
        none: empty("No queues yet", "Create one here, or let an AMQP client declare one."),
        columns: [{ ...name, sort: "name" }, { ...ready, sort: "messages" }, ...Object.values(others)],
      });
    }),
  ];
}

export function queueView() {
  const { name, vhost } = route();
  const answer = poll("queue", { name, vhost });
  const { data } = answer;
  const source = data && { name, topic: data.topic, partitions: 1, queue: data };
  return [
    heading({ title: name, above: parent("queues", "Queues"), badges: data && badges(data) }, data?.topic && [
      button("Send message", () => sendMessage(source), { look: "primary", symbol: "send" }),
      button("Redrive", () => redrive(data), { symbol: "back" }),
      button("Purge", () => purgeQueue(data), { look: "critical" }),
      button("Delete", () => deleteQueue(data), { look: "critical" }),
    ]),
    loaded(answer, (queue) => {
      const [published, delivered] = ["published", "delivered"].map((total) => rateOf(queue, queue, total));
      const waiting = history(`queue ${queueKey(queue)} ready`);
      waiting.add(queue.time, queue.ready);
      const messages = () => (queue.topic ? messagesPanel(source)
        : h("div.card", empty("An exclusive queue shows its messages only to its own connection")));
      return [
        figures(["Ready", count(queue.ready)], ["Unacked", count(queue.unacked)],
          ["Oldest", age(queue.oldestMilliseconds)], ["Size", bytes(queue.bytes)],
          ["In", flow(published, "blue")], ["Out", flow(delivered, "teal")]),
        tabs(
          { id: "messages", label: "Messages", content: messages },
          { id: "traffic", label: "Traffic", content: () => traffic(queue, waiting, published, delivered) },
          { id: "consumers", label: "Consumers", tally: queue.consumers, content: () => consumers(queue) },
          { id: "settings", label: "Settings", content: () => settings(queue) }),
      ];
    }),
  ];
}

function traffic(queue, waiting, published, delivered) {
  const totals = { published: "Published", delivered: "Delivered", acked: "Acked", redelivered: "Redelivered",
    deadLettered: "Dead-lettered", dropped: "Dropped" };
  return [
    h("div.charts",
      chart({ title: "Published", series: published, format: rate }),
      chart({ title: "Delivered", series: delivered, format: rate, tone: "teal" }),
      chart({ title: "Ready", series: waiting, format: brief, tone: "violet" })),
    h("h2", "Messages since the last change of leader"),
    figures(...Object.entries(totals).map(([name, label]) => [label, amount(queue[name])])),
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
  const rules = Object.entries(queue.arguments).map(([name, value]) => [name, h("code", JSON.stringify(value))]);
  return h("div.columns",
    card("Declaration", null, facts([
      ["Virtual host", queue.vhost], ["Durable", yes(queue.durable)], ["Auto-delete", yes(queue.autoDelete)],
      ["Exclusive", yes(queue.exclusive)], queue.topic && ["Kafka topic", h("code", queue.topic)], ...rules,
    ])),
    card("Bindings", null, queue.bindings.length ? table([
      { title: "Exchange", look: "name", cell: (row) => row.source || muted("default") },
      { title: "Routing key", look: "name", cell: (row) => h("code", row.key) },
      {
        title: "Arguments", look: "name",
        cell: (row) => (Object.keys(row.arguments).length ? h("code", JSON.stringify(row.arguments)) : muted("none")),
      },
    ], queue.bindings) : empty("No bindings", "The default exchange reaches the queue by its name.")));
}

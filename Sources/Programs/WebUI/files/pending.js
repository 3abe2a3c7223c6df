// Messages that are stored, but not in their topic yet: delayed ones, and those of open transactions.

import { abortTransaction, commitParked, rollBackParked } from "./actions.js";
import { poll } from "./api.js";
import { h } from "./dom.js";
import { age, count, duration, printable } from "./format.js";
import {
  amount, button, card, empty, figures, heading, loaded, muted, PAGE_ROWS, pager, step, table, tabs,
} from "./parts.js";
import { changed, link, route } from "./route.js";

export const pendingFigures = ({ pending, time }) => figures(
  ["Delayed messages", amount(pending.delayed)],
  ["Open half messages", amount(pending.open)],
  ["Oldest open", amount(pending.oldestOpen && time - pending.oldestOpen, age)],
  ["Parked", pending.parked ? h("a", { href: link("pending", { tab: "parked" }) }, count(pending.parked)) : amount(0)]);

export function pendingView(overview) {
  const { pending } = overview;
  const list = (state, label) => ({ id: state, label, tally: pending[state], content: () => halfMessages(state) });
  return [
    heading({ title: "Pending messages", below: "Delayed messages, retries, half messages, and open transactions" }),
    pendingFigures(overview), tabs(list("parked", "Parked"), list("open", "Open"),
      { id: "transactions", label: "Kafka transactions", content: transactions }),
  ];
}

/** A table of open Kafka transactions. Only the rows of the full list have `topics`. */
export const transactionTable = (rows) => table([
  { title: "Transaction", look: "name", cell: (row) => h("code", printable(row.name)) },
  { title: "Owner", look: "name", wide: true, cell: (row) => printable(row.owner) },
  ...(rows[0].topics ? [{ title: "Topics", look: "name", wide: true, cell: topicLinks }] : []),
  { title: "Age", look: "number", cell: (row) => age(row.ageMilliseconds) },
  { title: "Timeout", look: "number", wide: true, cell: (row) => duration(row.timeoutMilliseconds) },
  { title: "Action", isUntitled: true, cell: (row) => button("Abort", () => abortTransaction(row), { look: "small" }) },
], rows, { key: (row) => `${row.number} ${row.name}` });

const topicLinks = ({ topics }) => topics.map((name) => [h("a", { href: link("topic", { name }) }, name), " "]);

const transactions = () => loaded(poll("transactions", { start: route().start, limit: PAGE_ROWS }), (data) =>
  card("Open transactions", pager(data.total), data.transactions.length ? transactionTable(data.transactions)
    : empty("No Kafka transaction is open", "The other tabs show the transactions of RocketMQ producers.")));

// The topic that has a copy of each parked message.
const PARKED_TOPIC = "TRANS_CHECK_MAX_TIME_TOPIC";

const NONE = {
  parked: ["No half message is parked", "A half message is parked if no producer commits it or rolls it back in time."],
  open: ["No half message is open", "Consumers get a half message only after its producer has committed it."],
};

function halfMessages(state) {
  const { from } = route();
  const answer = poll("half-messages", { state, from, limit: PAGE_ROWS });
  const isParked = state === "parked";
  const target = ({ topic, partition }) => (topic === null ? muted("deleted")
    : [h("a", { href: link("topic", { name: topic }) }, topic), " ", muted(partition)]);
  const transaction = ({ transactionId: id }) => h("code", isParked
    ? h("a", { href: link("topic", { name: PARKED_TOPIC, by: "id", find: id }) }, printable(id)) : printable(id));
  // The rows of the other tab are shown until the response arrives. They must not get buttons.
  const decide = (row) => !answer.isLoading && h("div.row",
    button("Commit", () => commitParked(row), { look: "small" }),
    button("Roll back", () => rollBackParked(row), { look: "small" }));
  return loaded(answer, ({ messages, next, time }) => h("section.card",
    messages.length ? table([
      { title: "Offset", wide: true, cell: (row) => row.offset },
      { title: "Transaction", look: "name", cell: transaction },
      { title: "Producer group", look: "name", wide: true, cell: (row) => printable(row.producerGroup) },
      { title: "Topic", look: "name", cell: target },
      { title: isParked ? "Parked for" : "Age", look: "number", wide: true, cell: (row) => age(time - row.time) },
      isParked ? { title: "Action", isUntitled: true, cell: decide }
        : { title: "Checks", look: "number", cell: (row) => amount(row.checks) },
    ], messages, { key: (row) => row.offset }) : empty(...NONE[state]),
    (from || next !== null) && h("footer", h("div.row",
      step("Back to the start", changed({ from: null }), Boolean(from)),
      step("Newer", changed({ from: next }), next !== null)))));
}

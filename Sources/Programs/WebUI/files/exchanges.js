// The exchanges of a virtual host, and one exchange with its bindings.

import { pairs, typed } from "./actions.js";
import { poll } from "./api.js";
import { h } from "./dom.js";
import { count, plural, printable } from "./format.js";
import {
  amount, badge, card, empty, facts, field, heading, listing, loaded, members, muted, PAGE_ROWS, pageOfRows, pager,
  state, submitted, table,
} from "./parts.js";
import { changed, exchangeLink, go, link, queueLink, route } from "./route.js";

const badges = (exchange) => [
  exchange.internal && badge("internal"), exchange.autoDelete && badge("auto-delete"),
  exchange.policy && badge(`policy ${printable(exchange.policy)}`, "violet"),
];

function hostChooser(vhost, names) {
  if (names.every((name) => name === vhost)) return null;
  const onchange = ({ target }) => go(link("exchanges", { vhost: target.value }));
  return h("select", { "aria-label": "Virtual host", onchange },
    [...new Set([vhost, ...names])].map((name) => h("option", { value: name }, printable(name))));
}

export function exchangesView() {
  // A user without a permission in "/" begins in its first virtual host.
  const hosts = poll("vhosts").data?.vhosts.map(({ name }) => name) ?? [];
  const { vhost = hosts.includes("/") ? "/" : hosts[0] ?? "/" } = route();
  const answer = poll("exchanges", { ...pageOfRows(), vhost });
  const below = answer.data && `${plural(answer.data.exchangeCount, "exchange")} in virtual host ${printable(vhost)}`;
  return [
    heading({ title: "Exchanges", below }, hostChooser(vhost, hosts)),
    loaded(answer, (data) => listing({
      what: "exchanges", total: data.exchangeCount, rows: data.exchanges, key: (row) => row.name, leads: true,
      columns: [
        {
          title: "Exchange", look: "name",
          cell: (row) => [h("a", { href: exchangeLink(row) }, printable(row.name)), badges(row)],
        },
        { title: "Type", cell: (row) => badge(row.type, "blue") },
        { title: "Arguments", look: "name", wide: true, cell: (row) => members(row.arguments) },
        { title: "Bindings", look: "number", cell: (row) => amount(row.bindingCount) },
      ],
    })),
  ];
}

export function exchangeView() {
  const { name, vhost = "/", start } = route();
  const answer = poll("exchange", { name, vhost, start, limit: PAGE_ROWS });
  const above = [h("a", { href: link("exchanges", { vhost }) }, "Exchanges"), " /"];
  return [
    heading({ title: printable(name), above, badges: answer.data && badges(answer.data) }),
    loaded(answer, (exchange) => [
      h("div.columns", routeCard(exchange), card("Declaration", null, facts([
        ["Type", exchange.type], ["Virtual host", printable(vhost)], ["Durable", exchange.durable ? "yes" : "no"],
        ["Arguments", members(exchange.arguments)],
      ]))),
      bindings(exchange),
    ]),
  ];
}

function bindings({ vhost, bindings: rows, bindingCount }) {
  const target = ({ queue, exchange }) => (queue === undefined
    ? [h("a", { href: exchangeLink({ name: exchange, vhost }) }, printable(exchange)), badge("exchange")]
    : h("a", { href: queueLink({ name: queue, vhost }) }, printable(queue)));
  return card("Bindings", pager(bindingCount) ?? muted(count(bindingCount)), rows.length ? table([
    { title: "Routing key", look: "name", cell: (row) => h("code", printable(row.key)) },
    { title: "Destination", look: "name", cell: target },
    { title: "Arguments", look: "name", wide: true, cell: (row) => members(row.arguments) },
  ], rows) : empty("No bindings", "Without an alternate exchange, its messages reach no queue."));
}

function routeCard(exchange) {
  const { key, headers = "", asked } = route();
  const onsubmit = submitted((values) => go(changed({ ...values, asked: 1 })));
  return card("Where would this key go?", muted("nothing is sent"), h("form.part.view", { onsubmit },
    field("Routing key", "key", { value: key }),
    field("Headers", "headers", { rows: 1, value: headers, placeholder: "name=value, one per line" }),
    h("div.row", h("button.button", "Find queues"), asked && h("div.row.reached", reached(exchange, key, headers)))));
}

function reached({ name, vhost }, key, lines) {
  let headers;
  try {
    headers = JSON.stringify(pairs(lines, typed));
  } catch (problem) {
    return state(problem.message, "critical");
  }
  const { data, problem, isLoading } = poll("exchange/route", { name, vhost, key, headers });
  if (problem) return state(problem.message, "critical");
  if (isLoading) return muted("Loading…");
  if (data.total === 0) return state("It reaches no queue.", "warning");
  return [state(`It reaches ${plural(data.total, "queue")}:`, "ok"),
    data.queues.map((queue) => h("a", { href: queueLink({ name: queue, vhost }) }, printable(queue)))];
}

// Open connections and AMQP channels of all nodes. Connections that are alike share a row.

import { poll, post } from "./api.js";
import { history } from "./chart.js";
import { h } from "./dom.js";
import { age, byteRate, count, plural, printable } from "./format.js";
import {
  actionColumn, amount, badge, button, callout, clientTabs, empty, flow, heading, listing, loaded, muted, pageOfRows,
} from "./parts.js";
import { ask } from "./question.js";
import { queueLink } from "./route.js";

const keyOf = (row) => JSON.stringify([row.node, row.protocol, row.listener, row.tls, row.client, row.user, row.host]);

// Name and tone of each protocol.
const PROTOCOLS = { kafka: ["Kafka", "blue"], amqp: ["AMQP", "violet"], rocketmq: ["RocketMQ", "teal"] };
const protocol = (row) => PROTOCOLS[row.protocol] ?? [row.protocol, "blue"];

const login = ({ user }) => (user === "ANONYMOUS" ? muted("no login") : printable(user));

const omissions = ({ missing, cut }) => [
  missing.length > 0
    && callout("warning", "Some connections may be missing.", `No response from node ${missing.join(", ")}.`),
  cut && callout("warning", "A node has more clients than it lists.", "Search to see the others."),
];

function columns({ time, connections }) {
  const traffic = (name, tone) => (row) => {
    const series = history(`connection ${keyOf(row)} ${name}`);
    series.count(time, row[name], row.since);
    return flow(series, tone, byteRate);
  };
  const client = (row, index) => {
    const name = printable(row.client || "no name");
    const isRepeated = connections[index - 1]?.client === row.client;
    return [isRepeated ? h("span.muted.repeated", name) : h("strong", name),
      row.risks.flatMap((risk) => [" ", badge(risk, "warning")]),
      h("p.muted.narrow-only", `${protocol(row)[0]} · node ${row.node}`)];
  };
  return [
    { title: "Client", sort: "name", look: "name", cell: client },
    { title: "Protocol", wide: true, cell: (row) => badge(...protocol(row)) },
    { title: "User", wide: true, cell: login },
    { title: "Host", wide: true, cell: (row) => [row.host, " ", row.tls ? badge("TLS", "ok") : muted("· no TLS")] },
    { title: "Node", wide: true, cell: (row) => `Node ${row.node}` },
    { title: "Sockets", sort: "count", look: "number", wide: true, cell: (row) => count(row.count) },
    { title: "Open for", look: "number", wide: true, cell: (row) => age(time - row.since) },
    { title: "From client", look: "number flow", cell: traffic("bytesIn", "blue") },
    { title: "To client", look: "number flow", cell: traffic("bytesOut", "teal") },
  ];
}

export function connectionsView(overview) {
  const below = `${plural(overview.counts.connections, "connection")} · one row for each client and node`;
  return [
    heading({ title: "Connections", below }),
    clientTabs(),
    loaded(poll("connections", pageOfRows("name")), (data) => [
      omissions(data),
      listing({
        what: "connections", total: data.total, rows: data.connections, columns: columns(data), key: keyOf,
        look: "compact", none: empty("No client is connected"),
      }),
    ]),
  ];
}

const close = ({ node, connection, client }) => ask({
  title: `Close the connection of ${client || connection}?`, confirm: "Close connection", isDangerous: true,
  text: "All its channels are closed, and its unacked messages are requeued. Its exclusive queues are deleted.",
  async run() {
    await post("connection/close", { node, connection });
    return "The connection was closed.";
  },
});

const CHANNEL_COLUMNS = [
  {
    title: "Channel", look: "name",
    cell: (row) => [h("strong", printable(row.client || "no name")),
      row.vhost !== "/" && badge(`in ${printable(row.vhost)}`, "blue"),
      h("p.muted", `${row.connection} (${row.number}) · node ${row.node}`)],
  },
  { title: "User", wide: true, cell: login },
  {
    title: "Mode", wide: true,
    cell: (row) => [row.confirms && badge("confirms", "ok"), row.transactional && badge("transactions", "violet")],
  },
  {
    title: "Consumes", look: "name", wide: true,
    cell: ({ queues, vhost }) =>
      [...new Set(queues)].map((name) => [h("a", { href: queueLink({ name, vhost }) }, printable(name)), " "]),
  },
  {
    title: "Prefetch", look: "number", wide: true,
    cell: ({ prefetch, globalPrefetch }) =>
      (prefetch || globalPrefetch ? count(prefetch || globalPrefetch) : muted("no limit")),
  },
  { title: "Unacked", look: "number", cell: (row) => amount(row.unacked) },
  actionColumn((row) =>
    button("Disconnect", () => close(row),
      { look: "small", "aria-label": `Disconnect: ${row.client || row.connection}` })),
];

export const channelsView = () => [
  heading({ title: "AMQP channels", below: "Those with the most unacked messages come first" }),
  clientTabs(),
  loaded(poll("channels", pageOfRows()), (data) => [
    omissions(data),
    listing({
      what: "channels", total: data.total, rows: data.channels, columns: CHANNEL_COLUMNS,
      key: (row) => `${row.node} ${row.connection} ${row.number}`, none: empty("No channel is open"),
    }),
  ]),
];

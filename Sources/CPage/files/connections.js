// Open connections of all nodes. Connections that are alike share a row.

import { poll } from "./api.js";
import { history } from "./chart.js";
import { h } from "./dom.js";
import { age, byteRate, count, plural } from "./format.js";
import { badge, empty, flow, heading, listing, loaded, muted, notice, pageOfRows } from "./parts.js";

const keyOf = (row) => JSON.stringify([row.node, row.protocol, row.listener, row.tls, row.client, row.user, row.host]);

// Name and tone of each protocol.
const PROTOCOLS = { kafka: ["Kafka", "blue"], amqp: ["AMQP", "violet"], rocketmq: ["RocketMQ", "teal"] };
const protocol = (row) => PROTOCOLS[row.protocol] ?? [row.protocol, "blue"];

function columns({ time, connections }) {
  const traffic = (name, tone) => (row) => {
    const series = history(`connection ${keyOf(row)} ${name}`);
    series.count(time, row[name], row.since);
    return flow(series, tone, byteRate);
  };
  const client = (row, index) => {
    const name = row.client || "no name";
    const isRepeated = connections[index - 1]?.client === row.client;
    return [isRepeated ? h("span.muted.repeated", name) : h("strong", name),
      h("p.muted.narrow-only", `${protocol(row)[0]} · node ${row.node}`)];
  };
  return [
    { title: "Client", sort: "name", look: "name", cell: client },
    { title: "Protocol", wide: true, cell: (row) => badge(...protocol(row)) },
    { title: "User", wide: true, cell: ({ user }) => (user === "ANONYMOUS" ? muted("no login") : user) },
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
    loaded(poll("connections", pageOfRows("name")), (data) => [
      data.missing.length > 0
        && notice("warning", "Some connections may be missing.", `No answer from node ${data.missing.join(", ")}.`),
      data.cut && notice("warning", "A node has more clients than it lists.", "Search to see the others."),
      listing({
        what: "connections", total: data.total, rows: data.connections, columns: columns(data), key: keyOf,
        look: "compact", none: empty("No client is connected"),
      }),
    ]),
  ];
}

// Open connections of all nodes. Connections that are alike share a row.

import { poll } from "./api.js";
import { history } from "./chart.js";
import { h } from "./dom.js";
import { age, bytes, count, plural } from "./format.js";
import { badge, empty, flow, heading, listing, loaded, muted, notice, pageOfRows } from "./parts.js";

const keyOf = (row) => JSON.stringify([row.node, row.protocol, row.listener, row.tls, row.client, row.user, row.host]);

const protocol = (row) => h("span.measure",
  row.protocol === "amqp" ? badge("AMQP", "violet") : badge("Kafka", "blue"), row.tls && badge("TLS", "ok"));

function columns({ time }) {
  const traffic = (name, tone) => (row) => {
    const series = history(`connection ${keyOf(row)} ${name}`);
    series.count(time, row[name], row.since);
    return flow(series, tone, (size) => (size === null ? bytes(size) : `${bytes(size)}/s`));
  };
  return [
    { title: "Client", look: "name", cell: (row) => (row.client ? h("strong", row.client) : muted("no name")) },
    { title: "Protocol", cell: protocol },
    { title: "User", look: "name", wide: true, cell: ({ user }) => (user === "ANONYMOUS" ? muted("no login") : user) },
    { title: "From", wide: true, cell: (row) => row.host },
    { title: "Node", look: "number", cell: (row) => row.node },
    { title: "Open", look: "number", cell: (row) => count(row.count) },
    { title: "Oldest", look: "number", wide: true, cell: (row) => age(time - row.since) },
    { title: "Sends", look: "number flow", wide: true, cell: traffic("bytesIn", "blue") },
    { title: "Receives", look: "number flow", wide: true, cell: traffic("bytesOut", "teal") },
  ];
}

export function connectionsView(overview) {
  const below = `${plural(overview.counts.connections, "connection")} · one row for each client and node`;
  return [
    heading({ title: "Connections", below }),
    loaded(poll("connections", pageOfRows()), (data) => [
      data.missing.length > 0
        && notice("warning", "Some connections may be missing.", `No answer from node ${data.missing.join(", ")}.`),
      data.cut && notice("warning", "A node has more clients than it lists.", "Search to see the others."),
      listing({
        what: "connections", total: data.total, rows: data.connections, columns: columns(data), key: keyOf,
        none: empty("No client is connected"),
      }),
    ]),
  ];
}

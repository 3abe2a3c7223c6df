// The tables that clients can fill: each limit, its use, and its largest user.

import { poll, token } from "./api.js";
import { bar } from "./chart.js";
import { h } from "./dom.js";
import { bytes, count, printable, UNKNOWN } from "./format.js";
import { amount, callout, heading, loaded, muted, table, userTabs } from "./parts.js";
import { unlockButtons } from "./question.js";

const formatOf = ({ unit }) => (unit === "bytes" ? bytes : count);

const place = ({ scope, node, used }) => (scope === "node" && used > 0 ? `node ${node}` : scope);

function largestUser(row) {
  const [largest] = row.largestOwners;
  if (!largest) return muted(UNKNOWN);
  const { owner, used, quota } = largest;
  const [format, part] = [formatOf(row), used / (quota ?? row.limit)];
  return [printable(owner), h("p", h("span.measure", bar(part, row.alarm ? "critical" : "neutral"),
    h("span", format(used), quota !== null && muted(` of ${format(quota)}`))))];
}

export const limitsView = () => [
  heading({ title: "Limits", below: "An authenticated user's quota is half of what the others leave free" },
    !token() && unlockButtons()),
  userTabs(),
  loaded(poll("limits"), ({ limits, missing }) => [
    missing.length > 0
      && callout("warning", "Some usage may be missing.", `No response from node ${missing.join(", ")}.`),
    h("section.card", table([
      { title: "Name", look: "name", cell: (row) => [h("strong", row.name), h("p.muted.wide-only", row.contents)] },
      { title: "Where", hint: "For per-node limits, the node with the highest usage", wide: true, cell: place },
      { title: "Limit", look: "number", cell: (row) => formatOf(row)(row.limit) },
      { title: "Used", look: "number", cell: (row) => amount(row.used, formatOf(row)) },
      { title: "Largest user", hint: "With that user's usage and quota", look: "name", cell: largestUser },
    ], limits, { key: (row) => row.name })),
  ]),
];

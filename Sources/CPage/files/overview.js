// At a glance: whether all is well, the traffic, the nodes, and where messages pile up.

import { handOver } from "./actions.js";
import { poll } from "./api.js";
import { bar, chart, history } from "./chart.js";
import { h } from "./dom.js";
import { age, bytes, count, duration, plural, rate, recent, roughly, UNKNOWN } from "./format.js";
import { groupColumns, strugglers } from "./groups.js";
import { icon } from "./icons.js";
import { amount, badge, button, card, counter, empty, muted, state, table } from "./parts.js";
import { queueColumns, queueKey } from "./queues.js";
import { link } from "./route.js";

export const TONES = { green: "ok", yellow: "warning", red: "critical" };
const TOP_ROWS = 4;

/** Adds the counters of an overview to their histories, and returns these. */
export function trafficOf(overview) {
  const { time, node, term, traffic, commits } = overview;
  const latency = history("commit latency");
  latency.divide(time, commits.sumMicroseconds / 1000, commits.count, `${node} ${term}`);
  const rates = Object.entries(traffic).map(([name, total]) => [name, counter(name, overview, total)]);
  return { latency, ...Object.fromEntries(rates) };
}

export function overviewView(overview, isStale) {
  const lagging = poll("groups", { sort: "lag", limit: TOP_ROWS }).data;
  return [
    !isStale && verdict(overview, lagging ? strugglers(lagging) : []), charts(overview), nodes(overview),
    h("div.columns", groups(lagging), queues(poll("queues", { sort: "messages", limit: TOP_ROWS }).data)),
  ];
}

function leadership({ leader, leaderSince, time, term }) {
  if (leader === null) return `No leader in term ${term}`;
  const since = leaderSince ? ` since ${recent(leaderSince).split(".")[0]} (${roughly(time - leaderSince)})` : "";
  return [`Node ${leader} leads${since}`, h("span.wide-only", ` · term ${term}`)];
}

/** The node's advice has commands in single quotes. */
const withCommands = (text) => text.split(/'(holdfast [^']*)'/).map((part, at) => (at % 2 ? h("code", part) : part));

function verdict(overview, [struggler]) {
  const { health, summary, alarms } = overview;
  const alarm = ({ level, code, node, text, advice }) => h("li", { key: `${code} ${node}`, class: TONES[level] },
    h("strong", summary.startsWith(text) ? "What to do" : text), h("p", withCommands(advice)));
  return h("section.notice.verdict", { class: TONES[health] },
    h("header", icon(TONES[health]),
      h("div", h("h1", { "aria-live": "polite" }, summary), h("p.muted", leadership(overview))),
      struggler && h("a.button.wide-only", { href: link("group", { name: struggler.name }) },
        state(`Group ${struggler.name} does not keep up`, "warning"))),
    alarms.length > 0 && h("ul.alarms", alarms.map(alarm)));
}

function charts(overview) {
  const { messagesIn, messagesOut, bytesIn, bytesOut, latency } = trafficOf(overview);
  const volume = ({ latest }) => (latest === null ? "measuring…" : `${bytes(latest)}/s`);
  const note = (text) => (overview.fromLeader ? text : "not known without a leader");
  const { p99Microseconds: slowest } = overview.commits;
  return h("div.charts",
    chart({ title: "Messages in", series: messagesIn, format: rate, note: note(volume(bytesIn)) }),
    chart({ title: "Messages out", series: messagesOut, format: rate, note: note(volume(bytesOut)), tone: "teal" }),
    chart({
      title: "Commit latency, mean", series: latency, format: duration, tone: "violet",
      note: note(slowest === null ? "no commits" : `99 % within ${duration(slowest / 1000)}`),
    }));
}

function condition(node) {
  if (!node.reachable) return state("No answer", "critical");
  if (node.oldCopy || node.rejoining) return state("Rejoining", "warning");
  if (node.disk?.low) return state("Disk low", "warning");
  return node.ready ? state("Ready", "ok") : state("Not ready", "warning");
}

function role({ reachable, role, voter }) {
  if (!reachable) return muted(UNKNOWN);
  if (role === "leader") return badge("Leader", "blue");
  if (!voter) return badge("Learner", "violet");
  return role === "follower" ? badge("Follower") : badge("Candidate", "warning");
}

const disk = ({ disk }) => (disk
  ? h("span.measure", bar(1 - disk.free / disk.total, disk.low ? "critical" : "neutral"), `${bytes(disk.free)} free`)
  : muted(UNKNOWN));

function nodes({ nodes, leader }) {
  const canLead = (node) => leader !== null && node.id !== leader && node.voter && node.reachable;
  const offer = (node) => canLead(node) && button("Make leader", () => handOver(leader, node.id),
    { look: "small", "aria-label": `Make leader: node ${node.id}` });
  const lag = ({ lag }) => amount(lag, (entries) => (entries ? plural(entries, "entry", "entries") : count(entries)));
  const uptime = (node) => amount(node.uptimeMilliseconds, age);
  const voters = nodes.filter((node) => node.voter).length;
  const rule = `A commit needs the disks of ${Math.floor(voters / 2) + 1} of ${plural(voters, "node")}`;
  return card("Nodes", h("span.muted.wide-only", rule),
    h("div.wide-only", table([
      { title: "Node", cell: (node) => [h("strong", `Node ${node.id}`), " ", muted(node.kafka ?? "")] },
      { title: "State", cell: condition },
      { title: "Role", cell: role },
      { title: "Lag", look: "number", cell: lag },
      { title: "Disk", cell: disk },
      { title: "Memory", look: "number", cell: (node) => amount(node.resident, bytes) },
      { title: "Clients", look: "number", cell: (node) => amount(node.connections, count) },
      { title: "Uptime", look: "number", cell: uptime },
      { title: "Version", cell: (node) => muted(node.version ?? UNKNOWN) },
      { title: "Action", isUntitled: true, look: "number", cell: offer },
    ], nodes, { key: (node) => node.id })),
    h("div.narrow-only", nodes.map((node) => h("div.part", { key: node.id },
      h("div.row.spread", h("div.row", h("strong", `Node ${node.id}`), node.reachable && role(node)), condition(node)),
      node.reachable && h("div.row.spread",
        muted("lag ", count(node.lag), " · ", bytes(node.disk?.free), " free · up ", uptime(node)), offer(node))))));
}

const all = (view, sort) => h("a", { href: link(view, { sort }) }, `All ${view}`);

function groups(data) {
  const { name, lag, behind, outlook } = data ? groupColumns(data, data.groups) : {};
  return card("Groups with the most lag", all("groups", "lag"), data && (data.groups.length
    ? table([name, lag, behind, outlook], data.groups, { key: (group) => group.name, leads: true })
    : empty("No consumer groups")));
}

function queues(data) {
  const { name, ready, oldest, consumers } = data ? queueColumns(data) : {};
  return card("Fullest queues", all("queues", "messages"), data && (data.queues.length
    ? table([name, ready, oldest, consumers], data.queues, { key: queueKey, leads: true })
    : empty("No queues")));
}

// At a glance: whether all is well, the traffic, the nodes, and where messages pile up.

import { handOver, mute } from "./actions.js";
import { get, poll, watch } from "./api.js";
import { bar, chart, growth, history } from "./chart.js";
import { h } from "./dom.js";
import {
  age, byteRate, bytes, clock, count, duration, plural, printable, rate, recent, roughly, UNKNOWN,
} from "./format.js";
import { groupColumns } from "./groups.js";
import { icon } from "./icons.js";
import {
  amount, badge, button, callout, card, counter, empty, facts, heading, loaded, muted, parent, state, table,
} from "./parts.js";
import { queueColumns, queueKey } from "./queues.js";
import { exchangeLink, link, queueLink } from "./route.js";
import { pendingFigures } from "./pending.js";

const TONES = { green: "ok", yellow: "warning", red: "critical" };
const TOP_ROWS = 4;

/** Notices do not change `health`, but they deserve a look. */
export const toneOf = ({ health, notices }) => (health === "green" && notices.length ? "warning" : TONES[health]);

const seen = new Map();

/** A node as it was when it last answered, with that `time`. Undefined if it has not answered this page. */
export const lastSeen = (id) => seen.get(id);

/** Notes the nodes and counters of an overview, also while other views are open. Returns the counters' histories. */
export function remember(overview) {
  const { time, node, term, traffic, commits, nodes } = overview;
  for (const one of nodes) if (one.reachable) seen.set(one.id, { ...one, time });
  const latency = history("commit latency");
  latency.divide(time, commits.sumMicroseconds / 1000, commits.count, `${node} ${term}`);
  const { nodes: counted, ...totals } = traffic;
  const rates = Object.entries(totals).map(([name, total]) => [name, counter(name, overview, total, counted)]);
  return { latency, ...Object.fromEntries(rates) };
}

export function overviewView(overview, isStale) {
  const lagging = poll("groups", { sort: "lag", limit: TOP_ROWS }).data;
  const fullest = poll("queues", { sort: "messages", limit: TOP_ROWS }).data;
  const { delayed, open, parked } = overview.pending;
  return [
    !isStale && verdict(overview), charts(overview), nodes(overview),
    overview.shards?.length > 0 && shards(overview),
    delayed + open + parked > 0 && pendingFigures(overview),
    h("div.columns", groups(lagging), queues(fullest)),
  ];
}

const voterCount = (nodes) => nodes.filter((node) => node.voter).length;
const majorityOf = (nodes) => Math.floor(voterCount(nodes) / 2) + 1;

function leadership({ leader, leaderSince, servedBy, time, nodes }) {
  const up = nodes.filter((node) => node.voter && node.reachable).length;
  if (leader === null) {
    return `Node ${servedBy} can reach ${up} of ${plural(voterCount(nodes), "node")}. `
      + `A leader needs ${majorityOf(nodes)}.`;
  }
  const since = leaderSince ? ` since ${recent(leaderSince).split(".")[0]} (${roughly(time - leaderSince)})` : "";
  const isAtRisk = up === majorityOf(nodes) && nodes.some((node) => node.voter && !node.reachable);
  return `${isAtRisk ? "One more failure will stop the cluster. " : ""}Node ${leader} `
    + (since ? `has been leader${since}.` : "is the leader.");
}

function lastBackup({ backup }) {
  const { baseBackups, ageSeconds, verifiedSecondsAgo: since, timeline } = backup?.continuous ?? {};
  if (baseBackups === 0) return " The bucket has no complete backup yet.";
  const lag = ageSeconds ? `${age(1000 * ageSeconds)} behind` : "up to date";
  const verified = Number.isInteger(since) ? `It was verified ${age(1000 * since)} ago.`
    : "It has not been verified yet.";
  if (baseBackups) return ` The backup in the bucket is ${lag}. Its timeline is ${timeline}. ${verified}`;
  return Number.isInteger(backup?.ageSeconds) ? ` The last backup is ${age(1000 * backup.ageSeconds)} old.` : "";
}

/** The node's advice has commands in single quotes. */
export const withCommands = (text) =>
  text.split(/'(holdfast [^']*)'/).map((part, at) => (at % 2 ? h("code", part) : part));

export function subjectLink(subject) {
  const { kind, name } = subject;
  const transaction = link("pending", { tab: "transactions" });
  const address = { queue: queueLink(subject), exchange: name && exchangeLink(subject), transaction }[kind]
    ?? (["group", "topic"].includes(kind) && link(kind, { name }));
  return address && h("a", { href: address }, `Show the ${kind}`);
}

/** Alarms about drops that may be intended. */
const DROPS = ["unroutable", "queue-drops"];

const muteButton = (subject) => ["queue", "exchange"].includes(subject?.kind) && button("Mute", () => mute(subject),
  { look: "small", "aria-label": `Mute: ${subject.kind === "queue" ? "Queue" : "Exchange"} ${subject.name}` });

/** The node judges the cluster. The web UI only shows its verdict. */
function verdict(overview) {
  const { summary, alarms, notices } = overview;
  const row = ({ level, code, node, subject, text, advice }, isNotice) =>
    h("li", { key: JSON.stringify([code, node, subject ?? text]), class: TONES[level] },
      h("strong", summary.startsWith(text) ? "What to do" : printable(text)),
      h("div", h("p", withCommands(advice)),
        h("p.row", subject && subjectLink(subject),
          h("a", { href: link("troubleshooting", { name: code }) }, `About ${code}`),
          (isNotice || DROPS.includes(code)) && muteButton(subject))));
  return h("section.callout.verdict", { class: toneOf(overview) },
    h("header", icon(toneOf(overview)),
      h("div", h("h1", { "aria-live": "polite" }, summary),
        h("p.muted", leadership(overview) + lastBackup(overview), " ",
          h("a", { href: link("events") }, "Recent alarms and elections")))),
    h("ul.alarms", alarms.map((one) => row(one, false)), notices.map((one) => row(one, true))));
}

const span = ({ time, ended }) => (ended === null ? badge("active", "warning") : ended > time && age(ended - time));

export const eventsView = () => [
  heading({ title: "Recent alarms and elections", above: parent("overview", "Overview") }),
  loaded(poll("events"), ({ events, missing }) => [
    missing.length > 0
      && callout("warning", "Some events may be missing.", `No response from node ${missing.join(", ")}.`),
    h("section.card", table([
      { title: "Began", cell: ({ time }) => recent(time).split(".")[0] },
      { title: "Duration", cell: span },
      { title: "Code", wide: true, cell: ({ code }) => badge(code) },
      { title: "Event", look: "name", cell: ({ text }) => printable(text) },
    ], events)),
  ]),
];

function charts(overview) {
  const { messagesIn, messagesOut, bytesIn, bytesOut, latency } = remember(overview);
  const lists = watch("history", "", () => get("history"), false).data?.nodes.map((node) => node.samples) ?? [];
  [messagesIn, messagesOut, bytesIn, bytesOut].forEach((series, index) => series.begin(growth(lists, 1 + index)));
  latency.begin(growth(lists, 6, 5).map(({ time, value }) => ({ time, value: value && value / 1000 })));
  const volume = ({ latest }) => (latest === null ? "Measuring…" : byteRate(latest));
  const one = (title, series, tone, note, rest) => chart({
    title, lines: [{ series, tone }], note: overview.fromLeader ? note : "Not known without a leader", ...rest,
  });
  const { p99Microseconds: slowest } = overview.commits;
  return h("div.charts",
    one("Messages in", messagesIn, "blue", volume(bytesIn), { format: rate, showsGaps: true }),
    one("Messages out", messagesOut, "teal", volume(bytesOut), { format: rate, showsGaps: true }),
    one("Commit latency, mean", latency, "violet",
      slowest === null ? "No commits" : `99% within ${duration(slowest / 1000)}`, { format: duration }));
}

function condition(node) {
  if (node.empty) return state("Empty", "critical");
  if (!node.reachable) {
    return state(lastSeen(node.id) ? `No response since ${clock(lastSeen(node.id).time)}` : "No response", "critical");
  }
  if (node.oldCopy || node.rejoining) return state("Rejoining", "warning");
  if (node.disk?.low) return state("Disk low", "warning");
  return node.ready ? state("Ready", "ok") : state("Not ready", "warning");
}

function role({ reachable, role, voter }) {
  if (!reachable) return muted(UNKNOWN);
  if (role === "leader") return badge("leader", "blue");
  if (!voter) return badge("learner", "violet");
  return role === "follower" ? badge("follower") : badge("candidate", "warning");
}

function lag({ lag, lagMilliseconds, inSync, copy }) {
  if (lag === null) return muted(UNKNOWN);
  const title = `${plural(lag, "entry", "entries")} behind`;
  // The leader has no `inSync`.
  if (inSync !== false) return h("span", { title }, lagMilliseconds >= 1000 ? age(lagMilliseconds) : "in sync");
  if (!copy) return h("span", { title }, lagMilliseconds ? age(lagMilliseconds) : "not in sync");
  const share = copy.done / Math.max(copy.total, 1);
  return h("span.measure", { title }, bar(share, "neutral"),
    h("span", `${count(Math.floor(100 * share))}% of the ${copy.source} `, muted(`· ${age(lagMilliseconds)}`)));
}

/** The other nodes that this one cannot reach. */
function peers({ links }) {
  if (!links) return muted(UNKNOWN);
  const ids = links.filter((one) => !one.reachable).map((one) => one.node);
  if (!ids.length) return "All reachable";
  return state(`Cannot reach ${ids.length > 1 ? "nodes" : "node"} ${ids.join(", ")}`, "warning");
}

function disk({ disk }) {
  if (!disk) return muted(UNKNOWN);
  const used = 1 - disk.free / disk.total;
  return h("span.measure", bar(used, disk.low ? "critical" : "neutral"),
    h("span", `${count(100 * used)}% `, muted(`· ${bytes(disk.free)} free`)));
}

function nodes({ nodes, leader }) {
  const canLead = (node) => leader !== null && node.id !== leader && node.voter && node.reachable && node.inSync;
  const offer = (node) => canLead(node) && button("Make leader", () => handOver(leader, node.id),
    { look: "small", "aria-label": `Make leader: node ${node.id}` });
  const address = (node) => muted(lastSeen(node.id)?.kafka ?? node.peer);
  const versions = [...new Set(nodes.map((node) => node.version).filter(Boolean))];
  const rule = `Writes are confirmed once they are on ${majorityOf(nodes)} of ${plural(voterCount(nodes), "disk")}`;
  return card("Nodes", h("span.muted.wide-only", rule, versions.length === 1 && ` · version ${versions[0]}`),
    nodes.some((node) => node.build === "development") && h("div.part", h("span.muted",
      "The nodes are running a development build, which is slow. For the fast one: ",
      h("code", "cluster/down; cluster/up --release"))),
    h("div.wide-only", table([
      { title: "Node", look: "folds", cell: (node) => [h("strong", `Node ${node.id}`), " ", address(node)] },
      { title: "State", look: "folds", cell: condition },
      { title: "Role", cell: role },
      {
        title: "Lag", hint: "Time since the first entry missing from the node's disk was committed", look: "folds",
        cell: lag,
      },
      nodes.length > 1
        && { title: "Peers", hint: "A peer is unreachable after two seconds without data", look: "folds", cell: peers },
      { title: "Disk used", cell: disk },
      versions.length > 1 && { title: "Version", cell: (node) => node.version ?? UNKNOWN },
      { title: "Memory", look: "number", cell: (node) => amount(node.resident, bytes) },
      { title: "Clients", look: "number", cell: (node) => amount(node.connections) },
      { title: "Uptime", look: "number", cell: (node) => amount(node.uptimeMilliseconds, age) },
      { title: "Action", isUntitled: true, look: "number", cell: offer },
    ], nodes, { key: (node) => node.id, look: "compact" })),
    h("div.narrow-only", nodes.map((node) => h("details.node", { key: node.id },
      h("summary", h("strong", `Node ${node.id}`), node.reachable && role(node), condition(node)),
      h("div.part", facts([
        ["Address", address(node)], ["Lag", lag(node)], ...(nodes.length > 1 ? [["Peers", peers(node)]] : []),
        ["Disk used", disk(node)], ["Uptime", age(node.uptimeMilliseconds)],
      ]), offer(node))))));
}

const SHARD_STATES = { up: ["Up", "ok"], unreachable: ["Unreachable", "critical"], waiting: ["Waiting", "warning"] };

/** The rest of the web UI shows only the serving node's shard. So each other shard links to its own. */
function shards({ shards }) {
  const address = (text) => (text.startsWith("https://") ? text : `http://${text}`);
  const pages = ({ admin }) => admin.map((text) => [h("a", { href: address(text) }, text), " "]);
  // The last status of an unreachable shard is old: its leader and nodes may be gone.
  const lacks = (shard, field) => shard[field] === null || (shard.state === "unreachable" && !shard.own);
  const working = (shard) => (lacks(shard, "nodes") ? muted(UNKNOWN) : `${shard.working} of ${shard.nodes}`);
  return card("Shards", null, table([
    { title: "Shard", cell: (shard) => [h("strong", `Shard ${shard.shard}`), " ", shard.own && badge("this one")] },
    { title: "State", cell: (shard) => state(...SHARD_STATES[shard.state]) },
    { title: "Leader", cell: (shard) => (lacks(shard, "leader") ? muted(UNKNOWN) : `Node ${shard.leader}`) },
    { title: "Available nodes", look: "number", wide: true, cell: working },
    { title: "Topics", look: "number", wide: true, cell: (shard) => amount(shard.topics) },
    { title: "Web UI", wide: true, cell: (shard) => pages(shard).flat() },
  ], shards, { key: (shard) => shard.shard, look: "compact" }));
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

// The list of consumer groups, and one group.

import { changeSetting, deleteGroup, redriveGroup, resetOffsets } from "./actions.js";
import { get, poll, watch } from "./api.js";
import { bar, chart, growth, history } from "./chart.js";
import { h } from "./dom.js";
import { age, brief, count, plural, printable, rate, roughly } from "./format.js";
import {
  amount, badge, button, callout, card, counter, countsCard, empty, figures, flow, heading, listing, loaded, menu,
  muted, PAGE_ROWS, pageOfRows, pager, parent, state, table, tabs,
} from "./parts.js";
import { link, route } from "./route.js";

// Clients commit every five seconds by default, so a shorter measurement than twice that shows no trend.
const TREND_MILLISECONDS = 10_000;

/** Rates at which the group's offsets and the ends of its partitions move. `topic` limits both. */
function ratesOf(answer, group, topic = null) {
  const name = `group ${JSON.stringify([group.name, topic, group.partitions ?? answer.total])}`;
  const finished = group.committed - group.counts.missed;
  return { read: counter(`${name} read`, answer, finished), written: counter(`${name} end`, answer, group.end) };
}

/** The server's verdict as [text, tone]. A group that is behind gets its trend instead. */
function outlookOf(answer, group, topic) {
  const { lag, counts } = group;
  const { read, written } = ratesOf(answer, group, topic);
  // Offsets also move without members, if clients assign their partitions themselves.
  const isMoving = read.mean > 0 && ["no-consumers", "awaits-acks"].includes(counts.state);
  if (counts.state !== "behind" && !isMoving) return [counts.text, counts.level];
  if (!counts.late) return ["Keeping up", "ok"];
  const gain = read.mean - written.mean;
  if (gain > 0) return [`Catches up in ${roughly((1000 * lag) / gain)}`, "blue"];
  if (read.mean === null || read.span < TREND_MILLISECONDS) return ["Measuring…", "neutral"];
  return [read.mean > 0 ? "Falling behind" : "No progress", "neutral"];
}

const groupLink = ({ name }) => link("group", { name });

const backlogText = ({ lag, lagMilliseconds, shared }) =>
  plural(shared?.backlog ?? lag, "message is waiting", "messages are waiting")
  + `${lagMilliseconds === null ? "" : `, the oldest for ${age(lagMilliseconds)}`}.`;

const BEHIND = {
  title: "Time behind", hint: "Age of the oldest message that is not committed", look: "number",
  cell: (row) => amount((row.shared?.backlog ?? row.lag) ? row.lagMilliseconds : null, age),
};

function lagColumn(rows, toneOf) {
  const most = Math.max(1000, ...rows.map((row) => row.lag));
  const cell = (row) => h("span.measure", amount(row.lag), bar(row.lag / most, toneOf?.(row)));
  return { title: "Lag", hint: "Messages that are not committed yet", look: "number flow", cell };
}

const topicLink = (name) => h("a", { href: link("topic", { name }) }, name);

const deadLetters = (group) => (group.deadLetters
  ? h("a", { href: link("topic", { name: group.deadLetterTopic }) }, count(group.deadLetters))
  : amount(group.deadLetters));

/** Columns for `groups` of `answer`, by name. */
export function groupColumns(answer, groups, topic) {
  const rates = (group) => ratesOf(answer, group, topic);
  return {
    name: { title: "Group", look: "name", cell: (group) => h("a", { href: groupLink(group) }, printable(group.name)) },
    topics: { title: "Topics", look: "name", wide: true, cell: (group) => muted(group.topics.join(", ")) },
    members: { title: "Consumers", look: "number", wide: true, cell: (group) => amount(group.members) },
    lag: lagColumn(groups, (group) => outlookOf(answer, group, topic)[1]),
    behind: BEHIND,
    dead: groups.some((group) => group.deadLetters > 0) && { title: "Dead letters", look: "number", cell: deadLetters },
    reads: { title: "Commits", look: "number flow", wide: true, cell: (group) => flow(rates(group).read, "teal") },
    outlook: { title: "Outlook", look: "wraps apart", cell: (row) => state(...outlookOf(answer, row, topic)) },
  };
}

export function groupsView() {
  const answer = poll("groups", pageOfRows("lag"));
  const below = answer.data && `${plural(answer.data.total, "group")} · lag is what a group has not committed yet`;
  return [
    heading({ title: "Consumer groups", below }),
    loaded(answer, (data) => {
      const { name, topics, members, lag, ...others } = groupColumns(data, data.groups);
      return listing({
        what: "groups", total: data.total, rows: data.groups, key: (group) => group.name, leads: true, sort: "lag",
        none: empty("No consumer groups yet", "A group appears when a consumer joins it or commits an offset."),
        columns: [{ ...name, sort: "name" }, topics, members, { ...lag, sort: "lag" }, ...Object.values(others)],
      });
    }),
  ];
}

export function groupView() {
  const { name, start } = route();
  const answer = poll("group", { name, start, limit: PAGE_ROWS });
  const { data } = answer;
  const badges = data && [badge(data.state, { Stable: "ok", Empty: "neutral" }[data.state] ?? "warning"),
    data.shared && badge("share group", "blue")];
  return [
    heading({ title: printable(name), above: parent("groups", "Consumer groups"), badges }, data && [
      data.deadLetters > 0 && button("Move dead letters back", () => redriveGroup(data), { symbol: "again" }),
      data.total > 0 && button("Reset offsets", () => resetOffsets(data), { symbol: "back" }),
      menu(["Delete group", () => deleteGroup(data), "critical"]),
    ]),
    loaded(answer, (group) => [
      group.shared && sharedFigures(group),
      summary(group),
      "retries" in group && !group.shared
        && figures(["Retries due", amount(group.retries)], ["Dead letters", deadLetters(group)]),
      countsCard(group),
      tabs(
        { id: "partitions", label: "Partitions", tally: group.total, content: () => partitions(group) },
        { id: "consumers", label: "Consumers", tally: group.members.length, content: () => members(group) },
        ...(group.allSettings ? [{ id: "settings", label: "Settings", content: () => settings(group) }] : [])),
    ]),
  ];
}

const SHARED_STATES = [
  ["backlog", "Backlog", "Messages that were never delivered"],
  ["inFlight", "In flight", "Messages that consumers hold"],
  ["retrying", "Retrying", "Messages waiting for redelivery"],
];

function sharedFigures(group) {
  const { filtered } = group.shared;
  return [
    figures(...SHARED_STATES.map(([field, title]) => [title, amount(group.shared[field])]),
      ["Dead letters", deadLetters(group)], ...(filtered ? [["Skipped by filter", amount(filtered)]] : [])),
  ];
}

function settings(group) {
  const change = (row) =>
    button("Change", () => changeSetting(group, row, "group"), { look: "small", "aria-label": `Change ${row.name}` });
  const origin = (row) => (row.name in group.settings ? badge("changed", "blue") : badge("default"));
  return h("section.card", table([
    { title: "Setting", look: "name", cell: (row) => [h("strong", row.name), h("p.muted", row.help)] },
    { title: "Value", look: "name setting", cell: (row) => [row.value, origin(row)] },
    { title: "Action", isUntitled: true, look: "number", cell: change },
  ], group.allSettings, { key: (row) => row.name, look: "settings" }));
}

function summary(group) {
  const rates = ratesOf(group, group);
  const lag = history(`lag of ${group.name}`);
  if (group.lag !== null) lag.add(group.time, group.lag);
  const load = () => get("history/named", { kind: "group", name: group.name });
  const all = watch(`history of group ${group.name}`, "", load, false).data?.nodes.find((list) => list.length) ?? [];
  lag.begin(all.map(([time, , , value]) => ({ time, value })));
  // Another number of partitions, or a reset of offsets, is no traffic.
  const samples = all.filter((sample) => sample[4] === all.at(-1)[4]);
  [rates.written, rates.read]
    .forEach((series, index) => series.begin(growth([samples], 1 + index).filter(({ value }) => value >= 0)));
  const [outlook, tone] = outlookOf(group, group);
  const { read, written } = rates;
  const { blocker } = group.counts;
  const cause = blocker !== null && blocker.kind !== "no-consumer" && `${blocker.text} `;
  const basis = tone !== "ok" && read.mean > 0
    && ` Over the last 30 seconds, it committed ${rate(read.mean)} while ${rate(written.mean)} arrived.`;
  const lines = [{ label: "Written", series: written, tone: "blue" },
    { label: group.shared ? "Done" : "Committed", series: read, tone: "teal" }];
  return [
    callout(tone, outlook.replace(/[^…]$/, "$&."),
      [cause, (group.shared?.backlog ?? group.lag) > 0 && [backlogText(group), basis]]),
    h("div.columns",
      chart({ title: "Messages per second", lines, format: rate, showsGaps: true }),
      chart({ title: "Lag", lines: [{ label: "Messages", series: lag, tone: "violet" }], format: brief })),
  ];
}

function partitions(group) {
  const client = (name) => (name == null ? muted("none") : printable(name));
  const clients = new Map(group.members.map((member) => [member.id, member.client]));
  const next = ({ topic, partition, committed }) => (committed === null ? amount(null)
    : h("a", { href: link("topic", { name: topic, partition, by: "offset", find: committed }) }, count(committed)));
  const holder = "retries" in group
    ? { title: "Locked by", look: "name apart", wide: true, cell: (row) => client(row.lockedBy) }
    : { title: "Consumer", look: "name apart", wide: true, cell: (row) => client(clients.get(row.member)) };
  const states = SHARED_STATES.map(([field, title, hint]) =>
    ({ title, hint, look: "number", wide: true, cell: (row) => amount(row.shared?.[field] ?? null) }));
  return h("section.card", group.total ? table([
    { title: "Topic", look: "name", cell: (row) => topicLink(row.topic) },
    { title: "Partition", look: "number", cell: (row) => row.partition },
    { title: group.shared ? "Done before" : "Committed", look: "number", wide: true, cell: next },
    { title: "End", look: "number", wide: true, cell: (row) => count(row.end) },
    lagColumn(group.progress),
    group.shared ? { ...BEHIND, hint: "Age of the oldest message that was never delivered" } : BEHIND,
    ...(group.shared ? states : [holder]),
  ], group.progress, { key: (row) => `${row.topic} ${row.partition}` }) : empty("The group has no offsets"),
  pager(group.total) && h("footer", pager(group.total)));
}

function assignment({ partitions }) {
  const topics = [...new Set(partitions.map((place) => place.topic))];
  const numbers = (topic) => partitions.filter((place) => place.topic === topic).map((place) => place.partition);
  if (!topics.length) return muted("none");
  return topics.map((topic) => h("p", topicLink(topic), " ", muted(numbers(topic).join(", "))));
}

const subscriptions = (member) => member.subscriptions?.map(({ topic, filter }) =>
  h("p", printable(topic), " ", h("code.muted", filter && printable(filter))));

const memberId = (member) => h("code.muted", printable(member.instance ?? member.id));

function members(group) {
  const isSubscribed = group.members.some((member) => member.subscriptions);
  return h("section.card", group.members.length ? table([
    { title: "Client", look: "name", cell: (member) => h("strong", member.client && printable(member.client)) },
    { title: "Host", cell: (member) => member.host },
    isSubscribed && { title: "Subscriptions", look: "name", cell: subscriptions },
    !group.shared && { title: isSubscribed ? "Locks" : "Partitions", look: "name", cell: assignment },
    isSubscribed ? { title: "Mode", wide: true, cell: (member) => muted(member.mode) }
      : { title: "Member id", look: "name", wide: true, cell: memberId },
  ], group.members, { key: (member) => member.id }) : empty("No consumer is connected"));
}

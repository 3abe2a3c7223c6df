// Looks into a topic or queue. Reading here takes nothing from any consumer.
//
// A source is { name, topic, partitions, queue }. `topic` is its name in the API, and `queue` is set for a queue.

import { get, reload, watch } from "./api.js";
import { h } from "./dom.js";
import { bytes, plural, recent, sentence } from "./format.js";
import { icon } from "./icons.js";
import { messageParts, needsToken, oneMessage, payloadOf } from "./message.js";
import { badge, button, choices, empty, muted, step, submitted, table } from "./parts.js";
import { changed, go, link, query, route } from "./route.js";

const LIMIT = 50;
const PREVIEW_BYTES = 512;
// One request searches about 16 MiB. The page goes on by itself this many times, then it asks the user.
const SEARCH_ROUNDS = 8;
// Without a partition, the node reads only this many.
const MOST_PARTITIONS = 64;

// Ways to find messages: the label, the input that it needs, and the parameters of the API for that input.
const WAYS = {
  contains: { label: "Text", input: { placeholder: "Search messages" }, ask: (contains) => ({ contains }) },
  key: { label: "Key", input: { placeholder: "The exact key" }, ask: (key) => ({ key }) },
  offset: {
    label: "Offset", input: { type: "number", min: 0, placeholder: "From this offset on" },
    ask: (from) => ({ from, order: "oldest" }),
  },
  time: {
    label: "Time", input: { type: "datetime-local", step: 1 },
    ask: (time) => ({ time: new Date(time).getTime(), order: "oldest" }),
  },
};

const wayOf = (by) => (Object.hasOwn(WAYS, by) ? by : "contains");
const idOf = ({ partition, offset }) => `${partition}-${offset}`;

/** Parameters for the part of the range that comes after `cursor`. */
const beyond = (parameters, cursor) =>
  (cursor ? { ...parameters, [parameters.order === "oldest" ? "from" : "before"]: cursor } : parameters);

/** Reads one page. `cursor` of the result is where the next page begins, and `end` where newer messages will be. */
async function read(parameters) {
  const page = { messages: [], unreadable: 0, more: true };
  for (let round = 0; round < SEARCH_ROUNDS && page.more && page.messages.length < LIMIT; round++) {
    const answer = await get("messages", { ...beyond(parameters, page.cursor), limit: LIMIT - page.messages.length });
    page.messages.push(...answer.messages);
    page.unreadable += answer.unreadable;
    page.more = answer.more;
    page.cursor = parameters.order === "oldest" ? answer.before : answer.from;
    page.end ??= answer.before;
  }
  return page;
}

/** Puts the messages that have arrived since `page` before it. */
async function readNewer(parameters, page) {
  const answer = await get("messages", { ...parameters, from: page.end, limit: LIMIT });
  const messages = [...answer.messages, ...(answer.more && answer.messages.length ? [] : page.messages)];
  return { ...page, messages: messages.slice(0, LIMIT), end: answer.before };
}

export function messagesPanel(source) {
  const { by, find, partition, cursor, live, open } = route();
  const way = WAYS[wayOf(by)];
  const parameters = beyond({ topic: source.topic, partition, maxBytes: PREVIEW_BYTES, ...(find && way.ask(find)) },
    cursor);
  const load = (page) => (live && page ? readNewer(parameters, page) : read(parameters));
  const answer = watch(`messages ${source.topic}`, `${query(parameters)} ${live}`, load, Boolean(live));
  if (needsToken(answer)) return h("div.card", needsToken(answer));
  const isOldestFirst = parameters.order === "oldest";
  return h("div.split", { class: open && "open" },
    h("section.card", { "aria-busy": answer.isLoading && "true" }, toolbar(source), list(source, answer),
      answer.data && footer(source, answer.data, isOldestFirst)),
    open && details(source, open, answer.data));
}

function toolbar(source) {
  const { by, find, partition, live } = route();
  const way = wayOf(by);
  const { label, input } = WAYS[way];
  const search = (changes) => go(changed({ cursor: null, live: null, open: null, ...changes }));
  const partitions = Array.from({ length: source.partitions }, (_, number) => [number, `Partition ${number}`]);
  const all = source.partitions > MOST_PARTITIONS ? `First ${MOST_PARTITIONS} partitions` : "All partitions";
  const isFilter = way === "contains" || way === "key";
  const chooseWay = ({ target }) => search({ by: target.value, find: null });
  const toggleLive = () => search({ live: live ? null : 1, find: isFilter ? find : null });
  return h("form.toolbar.finder", { onsubmit: submitted((values) => search({ find: values.find })) },
    h("select", { "aria-label": "Find by", value: way, onchange: chooseWay },
      choices(Object.entries(WAYS).map(([id, { label }]) => [id, label]))),
    h("div.search", { key: way }, icon("search"),
      h("input", { name: "find", value: find, "aria-label": label, autocomplete: "off", ...input })),
    h("button.button", "Find"),
    source.partitions > 1 && h("select", {
      "aria-label": "Partition", value: partition, onchange: ({ target }) => search({ partition: target.value }),
    }, choices([["", all], ...partitions])),
    h("div.row.end",
      button([h("span.dot"), "Live"], toggleLive, { look: "neutral", "aria-pressed": String(Boolean(live)) }),
      button(h("span.unseen", "Read again"), reload, { symbol: "again", title: "Read again" })));
}

const preview = (data, absent) => (data ? payloadOf(data).preview || muted("empty") : muted(absent));

function list(source, { data, problem }) {
  const { find, open } = route();
  if (problem?.status || !data) return empty(problem ? sentence(problem.message) : "Reading…");
  if (!data.messages.length) {
    if (data.more) return empty("Nothing found so far", "There is more to search.");
    return find ? empty("No message matches") : empty("No messages", source.queue && "Acked messages are not shown.");
  }
  const marks = ({ death, transaction }) => [
    death && [badge(death.reason, "critical"), " "],
    transaction && transaction !== "committed" && [badge(transaction, "warning"), " "],
  ];
  const address = (message) => changed({ open: idOf(message) });
  return table([
    { title: "Offset", cell: (row) => h("a", { href: address(row) }, row.offset) },
    source.partitions > 1 && { title: "Partition", look: "number", wide: true, cell: (row) => muted(row.partition) },
    { title: "Time", look: "time", cell: (row) => muted(recent(row.timestamp)) },
    data.messages.some((row) => row.key) && { title: "Key", look: "key mono", cell: (row) => preview(row.key, "none") },
    { title: "Value", look: "value mono", cell: (row) => [marks(row), preview(row.value, "null")] },
    !open && { title: "Size", look: "number", wide: true, cell: (row) => muted(bytes(row.value?.size)) },
  ], data.messages, { key: idOf, leads: true, look: "messages", isCurrent: (row) => idOf(row) === open });
}

function footer(source, { messages, more, cursor, unreadable }, isOldestFirst) {
  const { live, cursor: present } = route();
  return h("footer",
    h("span", `${plural(messages.length, "message")}, ${isOldestFirst ? "oldest" : "newest"} first. `,
      live ? "On a busy topic, only the newest are shown." : "Looking takes nothing from consumers.",
      unreadable > 0 && [" ", badge(`${plural(unreadable, "batch", "batches")} not readable`, "warning")]),
    !live && h("div.row", step("Back to the start", changed({ cursor: null }), Boolean(present)),
      step(isOldestFirst ? "Newer" : "Older", changed({ cursor }), more)));
}

function details(source, id, page) {
  const [partition, offset] = id.split("-");
  const listed = page?.messages.find((message) => idOf(message) === id);
  const answer = oneMessage(source.topic, partition, offset, listed);
  const trace = link("trace", { topic: source.topic, partition, offset, vhost: source.queue?.vhost });
  const close = () => {
    const row = document.querySelector(".messages [aria-current] a");
    go(changed({ open: null }));
    // On a phone, the list is hidden until the page is drawn again.
    addEventListener("hashchange", () => requestAnimationFrame(() => row?.focus()), { once: true });
  };
  return h("aside.card", { "aria-label": "Message" },
    h("header", h("h2", `Offset ${offset}`, source.partitions > 1 && muted(` in partition ${partition}`)),
      h("div.row", h("a.button.small", { href: trace }, icon("trace"), "Trace"),
        button(h("span.unseen", "Close"), close, { look: "small plain closer", symbol: "close" }))),
    messageParts(answer, source.queue?.vhost));
}

// Looks into a topic or queue. Reading here takes nothing from any consumer.
//
// A source is { name, topic, partitions, queue }. `topic` is its name in the API, and `queue` is set for a queue.
// A topic also has `ends`: rows of its first partitions, which tell how many messages are newer than a page.

import { deleteMessage, moveMessages, redrive } from "./actions.js";
import { get, reload, watch } from "./api.js";
import { h } from "./dom.js";
import { brief, bytes, clock, plural, recent, sentence, ZONE } from "./format.js";
import { icon } from "./icons.js";
import { messageParts, needsToken, oneMessage, payloadOf } from "./message.js";
import { badge, button, choices, empty, menu, muted, step, submitted, switcher, table } from "./parts.js";
import { changed, go, link, query, route } from "./route.js";

const LIMIT = 50;
const PREVIEW_BYTES = 512;
// One request searches about 16 MiB. The web UI goes on by itself this many times, then it asks the user.
const SEARCH_ROUNDS = 8;
// Without a partition, the node reads only this many.
const MOST_PARTITIONS = 64;

// Ways to find messages: the label, the input that it needs, and the parameters of the API for that input.
const WAYS = {
  contains: { label: "Text", input: { placeholder: "In key, value or headers" }, ask: (contains) => ({ contains }) },
  key: { label: "Key", input: { placeholder: "The exact key" }, ask: (key) => ({ key }) },
  id: { label: "Id", input: { placeholder: "The message id" }, ask: (id) => ({ id: id.trim() }) },
  offset: {
    label: "Offset", input: { type: "number", min: 0, placeholder: "From this offset" },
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
    page.time ??= answer.time;
    page.partitions ??= answer.partitions;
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
  const { by, find, order, partition, cursor, live, open } = route();
  const way = WAYS[wayOf(by)];
  const wanted = { topic: source.topic, partition, order, maxBytes: PREVIEW_BYTES, ...(find && way.ask(find)) };
  const parameters = beyond(wanted, cursor);
  const load = (page) => (live && page ? readNewer(parameters, page) : read(parameters));
  const answer = watch(`messages ${source.topic}`, `${query(parameters)} ${live}`, load, Boolean(live));
  if (needsToken(answer)) return h("div.card", needsToken(answer));
  const isOldestFirst = parameters.order === "oldest";
  return h("div.split", { class: open && "open" },
    h("section.card", { "aria-busy": answer.isLoading && "true" }, toolbar(source),
      position(source, answer.data, isOldestFirst), list(source, answer),
      answer.data && footer(answer.data, isOldestFirst)),
    open && details(source, open, answer.data));
}

const search = (changes) => go(changed({ cursor: null, live: null, open: null, ...changes }));

/** Whether the address asks for messages from an offset or time on. These are always shown oldest first. */
const hasStart = ({ by, find }) => Boolean(find) && (by === "offset" || by === "time");

function toolbar(source) {
  const { by, find, partition } = route();
  const way = wayOf(by);
  const { label, input } = WAYS[way];
  const partitions = Array.from({ length: source.partitions }, (_, number) => [number, `Partition ${number}`]);
  const all = source.partitions > MOST_PARTITIONS ? `First ${MOST_PARTITIONS} partitions` : "All partitions";
  return h("form.toolbar.finder", { onsubmit: submitted((values) => search({ find: values.find })) },
    switcher("Find by", Object.entries(WAYS).map(([id, one]) => [id, one.label]), way,
      (id) => search({ by: id, find: null })),
    source.partitions > 1 && h("select", {
      "aria-label": "Partition", value: partition, onchange: ({ target }) => search({ partition: target.value }),
    }, choices([["", all], ...partitions])),
    h("div.row.words",
      h("div.search", { key: way }, icon("search"),
        h("input", { name: "find", value: find, "aria-label": label, autocomplete: "off", ...input })),
      h("button.button", "Find")));
}

/** Tells which messages the list has, and when they were read. */
function position(source, page, isOldestFirst) {
  const { live, find } = route();
  const isFixed = hasStart(route());
  const growth = ({ partition, end }) => (source.ends?.find((row) => row.partition === partition)?.end ?? end) - end;
  const newer = page?.partitions.reduce((sum, row) => sum + Math.max(growth(row), 0), 0);
  const onclick = () => search({ live: live ? null : 1, order: null, find: isFixed ? null : find });
  return h("div.toolbar.position",
    h("div.row",
      isFixed ? h("span", "Oldest first") : switcher("Order", [[false, "Newest"], [true, "Oldest"]], isOldestFirst,
        (isOldest) => search({ order: isOldest ? "oldest" : null })),
      page && !live && [
        h("span.muted.wide-only", `as of ${clock(page.time)}`),
        button(newer > 0 ? `${brief(newer)} new` : "Refresh", reload,
          { look: "small", symbol: "again", title: "Refresh" }),
      ],
      live && h("span.muted.wide-only", "New messages appear at the top")),
    h("button.switch", { type: "button", role: "switch", "aria-checked": String(Boolean(live)), onclick }, "Live"));
}

const preview = (data, absent) => (data ? payloadOf(data).preview || muted("empty") : muted(absent));

function list(source, { data, problem }) {
  const { find, open, partition } = route();
  if (problem?.status || !data) return empty(problem ? sentence(problem.message) : "Reading…");
  if (!data.messages.length) {
    if (data.more) return empty("Nothing found so far", "There is more to search.");
    if (source.partitions > MOST_PARTITIONS && !partition) {
      return empty(`Nothing found in the first ${MOST_PARTITIONS} partitions`, "Choose a partition to see the others.");
    }
    return find ? empty("No message matches") : empty("No messages", source.queue && "Acked messages are not shown.");
  }
  const mark = ({ transaction }) => transaction && transaction !== "committed" && [badge(transaction, "warning"), " "];
  const reason = ({ death }) => death && badge(death.reason, "critical");
  const place = (row) => muted(h("span.narrow-only", "p"), row.partition);
  const address = (message) => changed({ open: idOf(message) });
  return table([
    { title: "Offset", cell: (row) => h("a", { href: address(row) }, row.offset) },
    source.partitions > 1 && { title: "Partition", look: "number", cell: place },
    { title: `Time (${ZONE})`, look: "time", cell: (row) => muted(recent(row.timestamp)) },
    data.messages.some((row) => row.key) && { title: "Key", look: "key mono", cell: (row) => preview(row.key, "none") },
    data.messages.some(reason) && { title: "Reason", cell: reason },
    { title: "Value", look: "value mono", cell: (row) => [mark(row), preview(row.value, "null")] },
    !open && { title: "Size", look: "number", wide: true, cell: (row) => muted(bytes(row.value?.size)) },
  ], data.messages, { key: idOf, leads: true, look: "messages", isCurrent: (row) => idOf(row) === open });
}

function footer({ messages, more, cursor, unreadable }, isOldestFirst) {
  const { live, cursor: present } = route();
  return h("footer",
    h("span", `${plural(messages.length, "message")}, ${isOldestFirst ? "oldest" : "newest"} first. `,
      live ? "On a busy topic, only the newest are shown." : "Browsing does not consume messages.",
      unreadable > 0 && [" ", badge(`${plural(unreadable, "batch", "batches")} not readable`, "warning")]),
    !live && h("div.row", step("Back to the start", changed({ cursor: null }), Boolean(present)),
      step(isOldestFirst ? "Newer" : "Older", changed({ cursor }), more)));
}

const messageMenu = (queue, offset) => queue.arguments["x-queue-type"] !== "stream" && menu(
  ["Move this message back", () => redrive(queue, offset)], ["Move this message", () => moveMessages(queue, offset)],
  ["Delete this message", () => deleteMessage(queue, offset), "critical"]);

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
        source.queue && messageMenu(source.queue, Number(offset)),
        button(h("span.unseen", "Close"), close, { look: "small plain closer", symbol: "close" }))),
    messageParts(answer, source.queue?.vhost));
}

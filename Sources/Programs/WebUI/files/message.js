// One message: value, key, headers, and where a dead letter came from.

import { get, redraw, watch } from "./api.js";
import { h } from "./dom.js";
import { bytes, moment, plural, printable, sentence, ZONE } from "./format.js";
import { badge, button, callout, empty, facts, muted, switcher } from "./parts.js";
import { Payload } from "./payload.js";
import { toast, unlockButtons } from "./question.js";
import { queueLink } from "./route.js";

const MOST_BYTES = 256 * 1024;
const FORMATS = { json: "JSON", text: "Text", hex: "Hex" };
const REASONS = {
  rejected: "A consumer rejected it", expired: "It expired", maxlen: "It was dropped to make room",
  undeliverable: "No consumer could receive it",
  delivery_limit: "It was delivered too many times",
};

const payloads = new WeakMap();
// The format that the user has chosen, and the value for which that holds.
let chosen = {};

/** Decodes the API's `Bytes`, once. */
export function payloadOf(given) {
  if (!payloads.has(given)) {
    const content = given.encoding === "base64" ? Uint8Array.from(atob(given.data), (letter) => letter.charCodeAt(0))
      : new TextEncoder().encode(given.data);
    payloads.set(given, new Payload(content, given.cut));
  }
  return payloads.get(given);
}

/** An offer to log in or the missing permission, if the node has refused messages. */
export const needsToken = ({ problem }) => (problem?.status === 401 || problem?.status === 403)
  && (problem.code === "missing-permission" ? empty(sentence(problem.message))
    : empty("Messages need a token or a login",
      "Log in, or use a token created with “holdfast token --read-messages”.", unlockButtons()));

/** Watches one message. `listed` is what a list has of it; a consumer may have taken it from its queue since. */
export function oneMessage(topic, partition, offset, listed) {
  const range = { topic, partition, from: offset, before: Number(offset) + 1, limit: 1, maxBytes: MOST_BYTES };
  // A message does not change, except for its open transaction. A missing one may not have reached this node yet.
  const load = async (known) => (known?.message && known.message.transaction !== "open" ? known
    : { message: (await get("messages", range)).messages[0] ?? listed });
  const answer = watch(`message ${topic} ${partition} ${offset}`, "", load);
  return answer.data || !listed ? answer : { data: { message: listed } };
}

export function messageParts(answer, vhost = "/") {
  if (!answer.data) return needsToken(answer) || empty(answer.problem ? sentence(answer.problem.message) : "Reading…");
  const { message } = answer.data;
  if (!message) return empty("There is no message at this offset", "It was acked or deleted, or is not written yet.");
  const { headers: table = {}, ...properties } = message.amqp?.properties ?? {};
  const headers = [...message.headers.map(({ name, value }) => [name, line(value)]), ...entries(table)]
    .map(([name, shown]) => [printable(name), shown]);
  return [
    message.death && h("div.part", death(message.death, vhost)),
    value(message.value),
    h("div.part", facts(description(message))),
    (headers.length > 0 || message.headersCut) && h("div.part", h("h3", "Headers"), facts(headers),
      message.headersCut && muted("The headers are too large, or not readable.")),
    Object.keys(properties).length > 0 && h("div.part", h("h3", "Properties"), facts(entries(properties))),
  ];
}

const entries = (object) => Object.entries(object).map(([name, value]) =>
  [name, h("code", typeof value === "string" ? value : JSON.stringify(value))]);

const line = (given) => (given ? h("code", payloadOf(given).line, given.cut && "…") : muted("none"));

function description({ key, timestamp, amqp, rocketmq, compression, transaction, producer }) {
  return [
    (key || !amqp) && [rocketmq?.keys.length > 1 ? "Keys" : "Key", line(key)],
    rocketmq?.tags ? ["Tags", h("code", printable(rocketmq.tags))] : null,
    rocketmq?.id ? ["Message id", h("code", printable(rocketmq.id))] : null,
    rocketmq && ["Retries", rocketmq.retries],
    rocketmq?.originalTopic ? ["Original topic", h("code", printable(rocketmq.originalTopic))] : null,
    rocketmq?.originalId ? ["Original id", h("code", printable(rocketmq.originalId))] : null,
    ["Time", `${moment(timestamp)} ${ZONE}`],
    amqp && ["Exchange", amqp.exchange ? h("code", printable(amqp.exchange)) : muted("default")],
    amqp && ["Routing key", h("code", amqp.routingKey)],
    compression !== "none" && ["Compression", compression],
    transaction && ["Transaction", badge(transaction, transaction === "committed" ? "ok" : "warning")],
    producer && ["Producer", `id ${producer.id}, epoch ${producer.epoch}, sequence ${producer.sequence}`],
  ];
}

function death({ queue, reason, count, time }, vhost) {
  return callout("critical", ["Dead letter from ", h("a", { href: queueLink({ name: queue, vhost }) }, queue), "."],
    `${Object.hasOwn(REASONS, reason) ? REASONS[reason] : reason} at ${moment(time).replace(/\.\d+$/, "")}`
    + `${count > 1 ? `, ${plural(count, "time")} in total` : ""}.`);
}

function value(given) {
  if (!given) return h("div.part", h("h3", "Value"), muted("Null. In a compacted topic, this deletes the key."));
  const payload = payloadOf(given);
  const format = chosen.given === given ? chosen.format : payload.format;
  const choose = (format) => {
    chosen = { given, format };
    redraw();
  };
  const copy = () => navigator.clipboard.writeText(format === "hex" ? payload.hex : payload.text)
    .then(() => toast("The value was copied."), (problem) => toast(problem.message));
  const formats = Object.entries(FORMATS).filter(([id]) => id !== "json" || payload.format === "json");
  return h("div.part",
    h("div.row.spread",
      h("h3", "Value ", muted(given.cut ? `first ${bytes(payload.bytes.length)} of ` : "", bytes(given.size))),
      h("div.row",
        switcher("Format", formats, format, choose),
        navigator.clipboard && button(h("span.unseen", "Copy"), copy, { look: "small plain", symbol: "copy" }))),
    h("pre", { tabindex: "0", "aria-label": "Value" }, payload.view(format)));
}

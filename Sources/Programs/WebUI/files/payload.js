// Bytes of a key, header or value as text, JSON or hex.

import { h } from "./dom.js";

// Longer JSON gets no colours, because each token is an element.
const MOST_TOKENS = 20_000;
const DEEPEST_INDENT = 40;
// A value may be cut inside a string. If the closing quote were required, each escaped quote would start a new search.
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\],:]|[^\s{}[\],:"]+/g;

export class Payload {
  /** `bytes` is a Uint8Array. `isCut` says that the node has sent only the beginning. */
  constructor(bytes, isCut = false) {
    this.bytes = bytes;
    this.text = new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes, { stream: isCut });
    if (/[\0-\x08\x0e-\x1f\ufffd]/.test(this.text)) this.format = "hex";
    else this.format = /^\s*[{[]/.test(this.text) && (isCut || isJSON(this.text)) ? "json" : "text";
  }

  /** The beginning, for one line of a table. */
  get preview() {
    if (this.format === "hex") return h("span.muted", hex(this.bytes.subarray(0, 48)));
    if (this.format === "text") return this.text.slice(0, 200);
    return coloured(this.text.trimStart().slice(0, 200).match(TOKEN), () => "");
  }

  get hex() {
    return hex(this.bytes);
  }

  /** All of it without a layout. */
  get line() {
    return this.format === "hex" ? this.hex : this.text;
  }

  view(format) {
    if (format === "hex") return hexDump(this.bytes);
    const tokens = format === "json" && this.format === "json" ? this.text.match(TOKEN) : null;
    if (!tokens || tokens.length > MOST_TOKENS) return this.text;
    return coloured(tokens, (depth) => `\n${"  ".repeat(Math.min(Math.max(depth, 0), DEEPEST_INDENT))}`);
  }
}

function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Lays out the tokens as they were sent. Parsing and printing would round large numbers and drop repeated names. */
function coloured(tokens, newLine) {
  const opens = (token) => token === "{" || token === "[";
  const closes = (token) => token === "}" || token === "]";
  let depth = 0;
  return tokens.map((token, index) => {
    if (opens(token)) return closes(tokens[index + 1]) ? token : token + newLine(++depth);
    if (closes(token)) return opens(tokens[index - 1]) ? token : newLine(--depth) + token;
    if (token === ",") return `,${newLine(depth) || " "}`;
    if (token === ":") return ": ";
    if (tokens[index + 1] === ":") return h("span.json-name", token);
    return h(token.startsWith('"') ? "span.json-text" : "span.json-literal", token);
  });
}

const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");

function hexDump(bytes, width = 8) {
  const lines = [];
  for (let start = 0; start < bytes.length; start += width) {
    const row = bytes.subarray(start, start + width);
    const letters = Array.from(row, (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : "·")).join("");
    lines.push(`${start.toString(16).padStart(6, "0")}  ${hex(row).padEnd(3 * width)} ${letters}`);
  }
  return lines.join("\n");
}

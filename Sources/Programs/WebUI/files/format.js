// Numbers, sizes and times as people read them. Each function gives a dash for a value that is not known.

export const UNKNOWN = "–";

const whole = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const rounded = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });
const compact = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });

const known = (format) => (value, ...rest) => (value == null || Number.isNaN(value) ? UNKNOWN : format(value, ...rest));
const padded = (number, digits = 2) => String(number).padStart(digits, "0");

export const count = known((number) => whole.format(number));

/** A number in few characters, as in 0.5, 1,234 and 12.3K. */
export const brief = known((number) => {
  if (number >= 10_000) return compact.format(number);
  return number >= 10 ? whole.format(number) : String(Math.round(number * 10) / 10);
});

export const rate = known((perSecond) => `${brief(perSecond)}/s`);

export const plural = (number, word, words = `${word}s`) => `${count(number)} ${number === 1 ? word : words}`;

export const bytes = known((size) => {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  for (; size >= 1000 && unit < units.length - 1; unit++) size /= 1024;
  return `${(unit ? rounded : whole).format(size)} ${units[unit]}`;
});

export const byteRate = known((perSecond) => `${bytes(perSecond)}/s`);

/** Milliseconds in at most two units, as in "1.25 ms", "42 s" and "3 h 5 min". */
export const duration = known((milliseconds) => {
  if (milliseconds < 1000) return `${rounded.format(Math.max(milliseconds, 0))} ms`;
  const seconds = Math.floor(milliseconds / 1000);
  const parts = [[Math.floor(seconds / 86400), "d"], [Math.floor(seconds / 3600) % 24, "h"],
    [Math.floor(seconds / 60) % 60, "min"], [seconds % 60, "s"]];
  const first = parts.findIndex(([number]) => number > 0);
  return parts.slice(first, first + 2).filter(([number]) => number > 0).map((part) => part.join(" ")).join(" ");
});

/** Like `duration`, for times that are not known more exactly than to the second. */
export const age = known((milliseconds) => (milliseconds < 1000 ? "< 1 s" : duration(milliseconds)));

/** Like `duration`, for estimates. */
export function roughly(milliseconds) {
  const unit = [86_400_000, 3_600_000, 60_000].find((length) => milliseconds >= length) ?? 1000;
  return duration(Math.max(Math.round(milliseconds / unit), 1) * unit);
}

/** Short name of the browser's time zone. */
export const ZONE = new Intl.DateTimeFormat("en-US", { timeZoneName: "short" }).formatToParts().at(-1).value;

/** Local time of day. */
export const clock = known((milliseconds) => {
  const date = new Date(milliseconds);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map((part) => padded(part)).join(":");
});

const day = (date) => `${date.getFullYear()}-${padded(date.getMonth() + 1)}-${padded(date.getDate())}`;

/** Local date and time with milliseconds. Clients choose timestamps, so one may be outside the calendar. */
export const moment = known((milliseconds) => {
  const date = new Date(milliseconds);
  if (milliseconds < 0 || Number.isNaN(date.getTime())) return UNKNOWN;
  return `${day(date)} ${clock(milliseconds)}.${padded(date.getMilliseconds(), 3)}`;
});

/** Like `moment`, without the date if that is today. */
export const recent = (milliseconds) => moment(milliseconds).replace(`${day(new Date())} `, "");

export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** The node's error texts begin in lower case and have no full stop. */
export const sentence = (text) => capital(text) + (/[.?]$/.test(text) ? "" : ".");

const escapes = (text) =>
  [...new TextEncoder().encode(text)].map((byte) => `\\x${byte.toString(16).toUpperCase().padStart(2, "0")}`).join("");

// The same rule as `InvisibleCharacters` in the node. U+2800 is the blank pattern of Braille.
const INVISIBLE = /(?! )[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]/u;
const MAXIMUM_MARKS = 6;

/** A name that can be seen, clicked and typed, whatever characters a client has chosen. */
export function printable(name = "") {
  if (/^ *$/.test(name)) return escapes(name) || '""';
  let allowedMarks = 0;
  const shown = [...name].map((character) => {
    const isInvisible = INVISIBLE.test(character);
    if (!isInvisible && /\p{M}/u.test(character)) return allowedMarks-- > 0 ? character : escapes(character);
    allowedMarks = isInvisible ? 0 : MAXIMUM_MARKS;
    return isInvisible ? escapes(character) : character;
  });
  return shown.join("");
}

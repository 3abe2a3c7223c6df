// Histories of values, and small charts of them. The node sends counters; rates are their differences over time.

import { h } from "./dom.js";
import { clock } from "./format.js";

// Times are in milliseconds. A chart grows from the shortest to the longest span.
const SHORTEST_SPAN = 30_000;
const LONGEST_SPAN = 300_000;
// A line is interrupted where the web UI got no new answer for this long. A very large cluster repeats its answers.
const GAP = 20_000;

const histories = new Map();

/** The history called `name`. Histories that got no value for a while are dropped. */
export function history(name) {
  if (!histories.has(name)) {
    for (const [other, { used }] of histories) if (used < Date.now() - LONGEST_SPAN) histories.delete(other);
    histories.set(name, new History());
  }
  return histories.get(name);
}

/**
 * Points with the growth of one column of samples per second, or per growth of the column `divisor`. `lists` has the
 * samples of each node. The first column of a sample is its time.
 */
export function growth(lists, column, divisor) {
  const sums = new Map();
  for (const samples of lists) {
    samples.slice(1).forEach((sample, index) => {
      const grown = (at) => sample[at] - samples[index][at];
      // A counter decreases when its node restarts.
      if (grown(0) <= 0 || grown(column) < 0) return;
      const [total, count] = sums.get(sample[0]) ?? [0, 0];
      sums.set(sample[0],
        divisor ? [total + grown(column), count + grown(divisor)] : [total + 1000 * grown(column) / grown(0), 1]);
    });
  }
  return [...sums].map(([time, [total, count]]) => ({ time, value: count > 0 ? total / count : null }))
    .sort((left, right) => left.time - right.time);
}

class History {
  points = [];
  used = Date.now();
  #reading = null;

  /** Adds a value. Null interrupts the line. */
  add(time, value) {
    if (time <= this.points.at(-1)?.time && time > this.points.at(-1).time - GAP) return;
    this.used = Date.now();
    this.points = this.points.filter((point) => point.time >= time - LONGEST_SPAN && point.time < time);
    this.points.push({ time, value });
  }

  /** Adds the points, each { time, value }, that are older than all known ones. */
  begin(points) {
    const [first, last] = [this.points[0]?.time ?? Infinity, this.points.at(-1)?.time ?? 0];
    this.points.unshift(...points.filter(({ time }) => time < first && time >= last - LONGEST_SPAN));
  }

  /** Adds the growth of a counter per second. Counters of different `source`s cannot be compared. */
  count(time, total, source) {
    this.divide(time, total, time / 1000, source);
  }

  /** Adds the growth of `total` divided by the growth of `divisor`. Readings that are too close are skipped. */
  divide(time, total, divisor, source) {
    const last = this.#reading;
    if (last && Math.abs(time - last.time) < 900) return;
    this.#reading = { time, total, divisor, source };
    this.used = Date.now();
    if (!last || time - last.time > GAP) return;
    const isValid = total != null && last.total != null && source === last.source && total >= last.total;
    this.add(time, isValid && divisor > last.divisor ? (total - last.total) / (divisor - last.divisor) : null);
  }

  get latest() {
    return this.points.at(-1)?.value ?? null;
  }

  /** Mean of the last half minute, which is calmer than `latest`. */
  get mean() {
    const end = this.points.at(-1);
    if (end?.value == null) return null;
    const values = this.points.filter((point) => point.time > end.time - SHORTEST_SPAN && point.value !== null);
    return values.reduce((sum, point) => sum + point.value, 0) / values.length;
  }

  /** Time from the first to the last value. */
  get span() {
    return this.points.length && this.points.at(-1).time - this.points[0].time;
  }
}

/** The next round number above `value`. Its half is round, too. */
function ceiling(value) {
  if (value === 0) return 2;
  const power = 10 ** Math.floor(Math.log10(value));
  return (power > 1 ? [1.2, 1.6, 2, 3, 4, 6, 8, 10, 12] : [2, 4, 6, 8, 10, 12])
    .find((step) => step * power >= value * 1.05) * power;
}

/** Axes that fit `points`. */
function scale(points) {
  const times = points.map((point) => point.time);
  const end = points.length ? Math.max(...times) : Date.now();
  const span = Math.max(end - Math.min(end, ...times), SHORTEST_SPAN);
  const top = ceiling(Math.max(0, ...points.map((point) => point.value)));
  const x = (time) => 100 - (100 * (end - time)) / span;
  return { start: end - span, end, top, x, y: (value) => 100 - (100 * value) / top };
}

/** Lines and the areas below them, in a square of 100 by 100. */
function curves(points, { x, y }) {
  const runs = [[]];
  points.forEach((point, index) => {
    if (point.value === null || point.time - points[index - 1]?.time > GAP) runs.push([]);
    if (point.value !== null) runs.at(-1).push([x(point.time).toFixed(2), y(point.value).toFixed(2)]);
  });
  const drawn = runs.filter((run) => run.length);
  return [
    h("path.area", { d: drawn.map((run) => `M${run[0][0]},100L${run.join("L")}V100Z`).join("") }),
    h("path.line", { d: drawn.map((run) => `M${run[0]}L${run.join("L")}`).join("") }),
  ];
}

const drawing = (selector, ...children) =>
  h(selector, { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" }, children);

/** A line without axes, for a cell of a table. */
export const sparkline = ({ points }) => drawing("svg.sparkline", curves(points, scale(points)));

/**
 * A card with the latest values of `lines`, each { label, series, tone }, and their chart. Pointing at the chart shows
 * earlier values. With `showsGaps`, times without a value are shaded.
 */
export function chart({ title, lines, format, note, look, showsGaps }) {
  const axes = scale(lines.flatMap((line) => line.series.points));
  const { points } = lines[0].series;
  const valuesAt = (time) =>
    lines.map(({ series }) => format(series.points.find((point) => point.time === time)?.value)).join(", ");
  const probes = points.slice(1).map(({ time, value }, index) => {
    const from = axes.x(points[index].time);
    const place = { x: from, width: axes.x(time) - from, y: 0, height: 100 };
    return h("rect.probe", { class: showsGaps && value === null && "gap", ...place },
      h("title", `${clock(time)}: ${valuesAt(time)}`));
  });
  const reading = ({ label, series, tone }) => (series.latest !== null || !note) && h("span", { class: tone },
    label && h("span.state.muted", h("span.dot"), label), h("strong", format(series.latest)));
  return h("section.card.chart", { class: look, "aria-label": title },
    h("h2", title),
    h("p.reading", lines.map(reading), note && h("span.muted", note)),
    h("div.plot",
      drawing("svg", h("path.grid", { d: "M0,0H100M0,50H100M0,100H100" }),
        lines.map(({ series, tone }) => h("g", { class: tone }, curves(series.points, axes))), probes),
      h("div.axis-y", { "aria-hidden": "true" }, [axes.top, axes.top / 2].map((at) => h("span", format(at))),
        h("span", "0"))),
    h("div.axis-x", { "aria-hidden": "true" }, h("span", clock(axes.start)), h("span", clock(axes.end))));
}

/** A bar that is filled to `share`, from 0 to 1. */
export const bar = (share, tone) => h("svg.bar", { class: tone, "aria-hidden": "true" },
  h("rect", { width: `${share > 0 ? Math.min(Math.max(100 * share, 2), 100) : 0}%`, height: "100%", rx: 3 }));

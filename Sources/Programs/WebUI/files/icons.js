// Line drawings on a grid of 24 by 24.

import { h } from "./dom.js";

const circle = (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;

const PATHS = {
  anchor: `${circle(12, 5.5, 2.2)}M12 8v12M8.5 11.5h7M5 14.5c.8 3.5 3.5 5.5 7 5.5s6.2-2 7-5.5`,
  overview: "M3 12h4l3-7 4 14 3-7h4",
  topics: "M12 4l9 4.5-9 4.5-9-4.5zM3 12.5l9 4.5 9-4.5M3 16.5l9 4.5 9-4.5",
  queues: "M4 6v12M9 6v12M14 6v12M18 9l3 3-3 3",
  exchanges: "M3 12h6l6-6h6M9 12l6 6h6M18 3l3 3-3 3M18 15l3 3-3 3",
  users: `${circle(12, 8, 4)}M5 20.5c0-4 3-6 7-6s7 2 7 6`,
  groups: `${circle(9, 8, 3.5)}M3 20c0-3.5 2.5-5.5 6-5.5s6 2 6 5.5M16 5c3 1 3 5 0 6M18 15c2 .8 3 2.5 3 5`,
  connections: "M9 3v5M15 3v5M6 8h12v4a6 6 0 0 1-12 0zM12 18v3",
  trace: `${circle(6, 18, 2.5)}${circle(18, 6, 2.5)}M8.5 18H16a3 3 0 0 0 0-6H8a3 3 0 0 1 0-6h7.5`,
  doctor: "M12 3l8 3v6c0 4.5-3.5 7.5-8 9-4.5-1.5-8-4.5-8-9V6zM12 8.5v6M9 11.5h6",
  search: `${circle(11, 11, 6.5)}M16 16l4.5 4.5`,
  ok: "M5 12.5l4.5 4.5L19 7.5",
  warning: "M12 4l9.5 16h-19zM12 10.5v4M12 17.2v.1",
  critical: `${circle(12, 12, 9)}M12 7.5v5.5M12 16.3v.1`,
  close: "M6 6l12 12M18 6L6 18",
  plus: "M12 5v14M5 12h14",
  send: "M21 3L10.5 13.5M21 3l-6.5 18-4-7.5-7.5-4z",
  locked: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
  unlocked: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 7.7-1.5",
  theme: "M20 14.5A8.5 8.5 0 0 1 9.5 4 8.5 8.5 0 1 0 20 14.5z",
  code: "M8 7l-5 5 5 5M16 7l5 5-5 5",
  again: "M20 5v5h-5M19.5 10A8 8 0 1 0 20 13",
  pending: `${circle(12, 12, 9)}M12 7v5l3.5 2`,
  up: "M12 19V5M6.5 10.5L12 5l5.5 5.5",
  down: "M12 5v14M6.5 13.5L12 19l5.5-5.5",
  sort: "M8 9.5l4-4 4 4M8 14.5l4 4 4-4",
  more: "M7 10l5 5 5-5",
  back: "M9 5L4 10l5 5M4 10h10.5a5 5 0 0 1 0 10H11",
  copy: "M9 9h11v11H9zM15 5V4H4v11h1",
};

export const icon = (name) => h("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": "true" },
  h("path", { d: PATHS[name] }));

// Requests to the node that served the web UI. openapi.json describes them.

import { query } from "./route.js";

export const POLL_MILLISECONDS = 2000;
const PATIENCE_MILLISECONDS = { GET: 8000, POST: 40_000 };

/** A refusal of the node. `status` is 0 if the node did not answer. */
export class Problem extends Error {
  constructor(status, code, message) {
    super(message);
    Object.assign(this, { status, code });
  }
}

/** The token lasts as long as this tab. It is never part of an address. */
export const token = () => sessionStorage.getItem("token");

/** Name of the user whose session the token is; null for other tokens. */
export const user = () => sessionStorage.getItem("user");

export function setToken(text, name) {
  for (const [key, value] of [["token", text], ["user", name]]) {
    if (value) sessionStorage.setItem(key, value);
    else sessionStorage.removeItem(key);
  }
  reload();
}

/** Exchanges the password for a session. The web UI does not keep the password. */
export async function logIn(name, password) {
  const pair = btoa(String.fromCharCode(...new TextEncoder().encode(`${name}:${password}`)));
  setToken((await request("POST", "login", "{}", pair, "Basic")).session, name);
}

async function request(method, path, body, secret, scheme = "Bearer") {
  const headers = { ...(secret && { Authorization: `${scheme} ${secret}` }) };
  if (body) headers["Content-Type"] = "application/json";
  let response, text;
  try {
    const signal = AbortSignal.timeout(PATIENCE_MILLISECONDS[method]);
    response = await fetch(`api/v1/${path}`, { method, headers, body, signal, cache: "no-store" });
    text = await response.text();
  } catch {
    const doubt = method === "POST" ? ", so the change may or may not have been made" : "";
    throw new Problem(0, "no-answer", `the node is not responding${doubt}`);
  }
  const answer = response.headers.get("Content-Type")?.includes("json") ? JSON.parse(text, exact) : null;
  if (response.ok && answer) return answer;
  throw new Problem(response.status, answer?.code, answer?.error ?? `HTTP ${response.status}: ${text.slice(0, 200)}`);
}

/** Keeps the digits of whole numbers that JavaScript would round, such as producer ids. */
function exact(_, value, context) {
  return Number.isInteger(value) && !Number.isSafeInteger(value) ? context?.source ?? value : value;
}

export const get = (path, parameters, bearer = token()) => request("GET", path + query(parameters), null, bearer);

export const post = (path, body) => request("POST", path, JSON.stringify(body), token());

// Views ask for what they need while they are drawn. The web UI polls what the last drawing asked for, and no more.

const watches = new Map();
let draw = () => {};
let isDue = false;

/** Draws the web UI again, once for all changes until the next frame. */
export function redraw() {
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => {
    isDue = false;
    for (const watch of watches.values()) watch.isUsed = false;
    draw();
    for (const [name, watch] of watches) if (!watch.isUsed) watches.delete(name);
  });
}

/**
 * Returns the latest result of `load` as { data, problem, isLoading }. `load` gets its previous result.
 * A new `version` starts again; the old data is shown meanwhile. Without `polls`, only a failure is retried.
 */
export function watch(name, version, load, polls = true) {
  let current = watches.get(name);
  const isNew = current?.version !== version;
  if (isNew) watches.set(name, (current = { version, data: current?.data, isLoading: true }));
  Object.assign(current, { load, polls, isUsed: true });
  if (isNew) update(current);
  return current;
}

/** Polls one endpoint. */
export function poll(path, parameters = {}) {
  return watch(`${path} ${parameters.name}`, query(parameters), () => get(path, parameters));
}

async function update(watch, isAnew = false) {
  const turn = (watch.turn = {});
  const result = await watch.load(watch.isLoading || isAnew ? null : watch.data).then(
    (data) => ({ data, problem: null }),
    (problem) => {
      if (!(problem instanceof Problem)) reportError(problem);
      // Old data is better than none while the node has trouble, but only if it answers the same question.
      const keeps = !watch.isLoading && (problem.status === 0 || problem.status >= 500);
      return { data: keeps ? watch.data : null, problem };
    });
  if (watch.turn !== turn) return;
  Object.assign(watch, result, { isLoading: false, turn: null });
  redraw();
}

/** Loads everything again, as is needed after a change. */
export function reload() {
  for (const watch of watches.values()) update(watch, true);
}

/** Calls `drawPage` whenever there is news. A hidden tab asks nothing. */
export function start(drawPage) {
  const tick = () => {
    if (document.hidden) return;
    for (const watch of watches.values()) {
      const isRefused = watch.problem?.status >= 400 && watch.problem.status <= 403;
      if (!watch.turn && !isRefused && (watch.polls || watch.problem)) update(watch);
    }
  };
  draw = drawPage;
  setInterval(tick, POLL_MILLISECONDS);
  document.addEventListener("visibilitychange", tick);
  redraw();
}

// The address says what the web UI shows, as in #/topic?name=orders&tab=settings. So every view can be linked.

/** The view and its parameters. */
export function route() {
  const [, view, query] = location.hash.match(/^#?\/?([^?]*)\??(.*)$/s);
  return { ...Object.fromEntries(new URLSearchParams(query)), view: view || "overview" };
}

/** A query without the parameters that are null, undefined or empty. Only a virtual host may be empty. */
export function query(parameters = {}) {
  const isGiven = ([key, value]) => value != null && (value !== "" || key === "vhost");
  const text = new URLSearchParams(Object.entries(parameters).filter(isGiven)).toString();
  return text && `?${text}`;
}

export const link = (view, parameters) => `#/${view}${query(parameters)}`;

export const queueLink = ({ name, vhost }) => link("queue", { name, vhost: vhost === "/" ? null : vhost });

export const exchangeLink = ({ name, vhost }) => link("exchange", { name, vhost: vhost === "/" ? null : vhost });

/** Link to the present view with some parameters changed. */
export function changed(changes) {
  const { view, ...parameters } = route();
  return link(view, { ...parameters, ...changes });
}

export const go = (address) => location.assign(address);

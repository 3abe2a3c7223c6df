// Policies, virtual hosts, and the queues and exchanges whose warnings are muted.

import { askToDestroy, mute, pairs, typed } from "./actions.js";
import { poll, post } from "./api.js";
import { h } from "./dom.js";
import { count, plural, printable } from "./format.js";
import {
  actionColumn, amount, badge, button, empty, facts, field, heading, loaded, members, muted, PAGE_ROWS, pagedTable,
  queueTabs,
} from "./parts.js";
import { ask } from "./question.js";
import { link, route } from "./route.js";

const TARGETS = {
  queues: "queues", classic_queues: "classic queues", quorum_queues: "quorum queues", streams: "streams",
  exchanges: "exchanges", all: "queues and exchanges",
};

const rows = () => ({ start: route().start, limit: PAGE_ROWS });
const small = (label, name, onclick) => button(label, onclick, { look: "small", "aria-label": `${label}: ${name}` });

/** The second question about a change of a policy. It shows what the change would do. */
async function preview(path, request, confirm, done) {
  const effect = await post(path, { ...request, dryRun: true });
  const messages = (number) => `${effect.exact ? "" : "about "}${plural(number, "message")}`;
  const list = (label, words) => words?.length > 0 && [label, words.join(", ")];
  return {
    title: `${confirm} ${request.name}?`, confirm, isDangerous: effect.dropped + effect.expiringQueues > 0,
    text: [`This drops ${messages(effect.dropped)} immediately.`, effect.dropped > 0 && " It cannot be undone.",
      !effect.exact && " Unacked messages and compressed Kafka records can add to this estimate."],
    fields: () => facts([
      ["Queues that change", count(effect.queues)], ["Exchanges that change", count(effect.exchanges)],
      ["Dead letters", messages(effect.deadLettered)],
      effect.expiringQueues > 0 && ["Queues to expire", count(effect.expiringQueues)],
      list("For queues of type", effect.policy?.queueTypes), list("Keys without effect", effect.policy?.ignoredKeys),
    ]),
    async run() {
      await post(path, request);
      return `Policy ${request.name} was ${done}.`;
    },
  };
}

const setPolicy = ({ name, vhost = "/", pattern, priority = 0, applyTo = "queues", definition = {} } = {}) => ask({
  title: name ? `Change policy ${name}` : "Add a policy", confirm: "Show the effect",
  text: "It also applies to messages that are already queued. You will see its effect before anything changes.",
  fields: () => [
    !name && h("div.pair", field("Name", "name", { required: true }), field("Virtual host", "vhost", { value: vhost })),
    field("Pattern", "pattern", { value: pattern, placeholder: "^orders", hint: "A regular expression for names." }),
    h("div.pair",
      field("Apply to", "applyTo", { options: Object.entries({ [applyTo]: TARGETS[applyTo], ...TARGETS }) }),
      field("Priority", "priority", { type: "number", value: priority, required: true })),
    field("Definition", "definition", {
      rows: 3, required: true, placeholder: "message-ttl=60000", hint: "One key per line.",
      value: Object.entries(definition).map(([key, value]) => `${key}=${JSON.stringify(value)}`).join("\n"),
    }),
  ],
  run: (values) => preview("policy/set", {
    name: name ?? values.name, vhost: values.vhost ?? vhost, pattern: values.pattern, applyTo: values.applyTo,
    priority: Number(values.priority), definition: pairs(values.definition, typed),
  }, "Set policy", "set"),
});

const deletePolicy = ({ name, vhost }) => ask({
  title: `Delete policy ${name}?`, confirm: "Show the effect", text: "A policy with a lower priority may then apply.",
  run: () => preview("policy/delete", { name, vhost }, "Delete policy", "deleted"),
});

export const policiesView = () => [
  heading({ title: "Policies", below: "Of the policies that match a name, only the first applies" },
    button("Add policy", () => setPolicy(), { look: "primary", symbol: "plus" })),
  queueTabs(),
  loaded(poll("policies", rows()), ({ total, policies }) => pagedTable({
    total, rows: policies, none: empty("No policies", "A policy sets limits or dead letters for many queues at once."),
    columns: [
      {
        title: "Policy", look: "name",
        cell: ({ name, vhost }) => [h("strong", printable(name)), vhost !== "/" && badge(`in ${vhost}`, "blue")],
      },
      { title: "Pattern", wide: true, cell: (row) => h("code", printable(row.pattern)) },
      { title: "Applies to", wide: true, cell: (row) => TARGETS[row.applyTo] },
      { title: "Definition", wide: true, cell: (row) => members(row.definition) },
      { title: "Priority", look: "number", wide: true, cell: (row) => count(row.priority) },
      actionColumn((row) =>
        [small("Change", row.name, () => setPolicy(row)), " ", small("Delete", row.name, () => deletePolicy(row))]),
    ],
  })),
];

const createHost = () => ask({
  title: "Create a virtual host?", text: "Clients can open it on every node immediately.",
  confirm: "Create virtual host",
  fields: () => h("div.pair", field("Name", "name", { required: true }), field("Default queue type", "type",
    { options: ["classic", "quorum", "stream"].map((type) => [type, type]) })),
  async run({ name, type }) {
    await post("vhost/set", { name, defaultQueueType: type });
    return `Virtual host ${name} was saved.`;
  },
});

const deleteHost = ({ name, queues }) => askToDestroy(name, {
  title: `Delete virtual host ${name}?`, confirm: "Delete virtual host",
  text: `This closes its connections, and deletes ${plural(queues, "queue")} with all messages. It cannot be undone.`,
  async run() {
    await post("vhost/delete", { name, withQueues: queues > 0 });
    return `Virtual host ${name} was deleted.`;
  },
});

export const vhostsView = () => [
  heading({ title: "Virtual hosts", below: "Each has its own queues, exchanges and policies" },
    button("Create virtual host", createHost, { look: "primary", symbol: "plus" })),
  queueTabs(),
  loaded(poll("vhosts", rows()), ({ total, vhosts }) => pagedTable({
    total, rows: vhosts, none: empty("No virtual hosts", "AMQP clients cannot connect."),
    columns: [
      {
        title: "Virtual host", look: "name",
        cell: (row) => [h("a", { href: link("exchanges", { vhost: row.name }) }, printable(row.name)),
          row.deleting && badge("being deleted", "warning"), " ", muted(row.description)],
      },
      { title: "Default queue type", wide: true, cell: (row) => row.defaultQueueType },
      { title: "Queues", look: "number", cell: (row) => amount(row.queues) },
      { title: "Policies", look: "number", wide: true, cell: (row) => amount(row.policies) },
      actionColumn((row) => small("Delete", row.name, () => deleteHost(row))),
    ],
  })),
];

export const mutedView = () => [
  heading({ title: "Muted", below: "The overview does not warn about these queues and exchanges" }),
  queueTabs(),
  loaded(poll("muted"), (data) => pagedTable({
    total: 0, rows: data.muted, none: empty("Nothing is muted", "Each warning on the overview has a Mute button."),
    columns: [
      { title: "Name", look: "name", cell: (row) => [h("strong", printable(row.name)), badge(row.kind)] },
      { title: "Virtual host", look: "name", cell: (row) => printable(row.vhost) },
      actionColumn((row) => small("Unmute", row.name, () => mute(row, false))),
    ],
  })),
];

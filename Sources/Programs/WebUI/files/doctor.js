// The places where messages can get lost, with the findings of the leader at each.

import { poll } from "./api.js";
import { h } from "./dom.js";
import { count, plural, printable } from "./format.js";
import { subjectLink, withCommands } from "./overview.js";
import { badge, callout, card, heading, loaded, state } from "./parts.js";

const finding = ({ code, subject, text, fix, lost, autoAcked }) => h("div.finding", { key: text },
  h("p.row", badge(code, "warning"), lost > 0 && badge(`${count(lost)} lost`, "critical"),
    autoAcked > 0 && badge(`${count(autoAcked)} auto-acked`)),
  h("div", h("strong", printable(text)), h("p", withCommands(fix), " ", subject && subjectLink(subject))));

const place = ({ name, unseen }, findings) => card(name,
  findings.length ? state(plural(findings.length, "finding"), "warning") : state("Nothing found", "ok"),
  findings.map(finding), h("div.finding.muted", h("p", "Not visible to a broker"), h("p", unseen)));

export const doctorView = () => [
  heading({ title: "Doctor", below: "Where messages can get lost, and how to prevent it" }),
  loaded(poll("doctor"), ({ places, findings, missing, cut }) => [
    missing.length > 0
      && callout("warning", "Some clients were not checked.", `No response from node ${missing.join(", ")}.`),
    cut && callout("warning", "There are more findings than the list can show."),
    places.map((one) => place(one, findings.filter((found) => found.place === one.name))),
  ]),
];

// Users with their tags, permissions and access rules.

import { poll, token } from "./api.js";
import { h } from "./dom.js";
import { count, printable } from "./format.js";
import { badge, callout, empty, heading, loaded, muted, PAGE_ROWS, pagedTable, userTabs } from "./parts.js";
import { unlockButtons } from "./question.js";
import { route } from "./route.js";

const PASSWORDS = { scram: "SCRAM", hash: "imported hash", none: "none" };

const permission = (row) => h("div", `in ${printable(row.vhost)}:`,
  ["configure", "write", "read"].map((action) => [muted(` ${action} `), h("code", printable(row[action]))]));

const rule = ({ deny, operation, type, name, prefix, host }) => h("div", `${deny ? "deny" : "allow"} ${operation} `,
  muted(`${type} `), h("code", printable(name) + (prefix ? "…" : "")), host !== "*" && muted(` from ${host}`));

function allowed({ superUser, permissions, acls, aclCount }) {
  if (superUser) return "all, as a super user";
  if (!permissions.length && !aclCount) return muted("none by name");
  return [permissions.map(permission), acls.map(rule), aclCount > acls.length && muted(`of ${count(aclCount)} rules`)];
}

export const usersView = () => [
  heading({ title: "Users", below: "Virtual host permissions are for AMQP; access rules are for all protocols" },
    !token() && unlockButtons()),
  userTabs(),
  loaded(poll("users", { start: route().start, limit: PAGE_ROWS }), ({ total, users, authorization }) => [
    total > 0 && !authorization
      && callout("warning", "Permissions are not checked.", "The setting authorization is off."),
    pagedTable({
      total, rows: users, none: empty("No users", ["Create one with ", h("code", "holdfast user set"), "."]),
      columns: [
        {
          title: "User", look: "name",
          cell: (row) => [h("strong", printable(row.name)), row.tags.map((tag) => badge(tag, "violet"))],
        },
        { title: "Password", wide: true, cell: (row) => PASSWORDS[row.password] },
        { title: "Permissions", look: "name", cell: allowed },
      ],
    }),
  ]),
];

// The question before each change, and the login or token that changes need.

import { get, logIn, Problem, reload, setToken, token, user } from "./api.js";
import { h, patch } from "./dom.js";
import { sentence } from "./format.js";
import { button, callout, field, submitted } from "./parts.js";

const TOAST_MILLISECONDS = 8000;
const dialog = document.querySelector("dialog");
let asked = null;
let toastTimer;

export function toast(text) {
  const element = document.querySelector(".toast");
  element.textContent = text;
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => element.replaceChildren(), TOAST_MILLISECONDS);
}

const tokenField = (label) => field(label, "token", {
  type: "password", required: true,
  hint: ["On a node, run ", h("code", "holdfast token --key-file DATA/cluster.key"), ". Only this tab keeps it."],
});

async function acceptToken(text, needsAdmin) {
  const candidate = text.trim();
  const kind = /^[!-~]+$/.test(candidate) ? await kindOf(candidate) : "none";
  if (kind === "none") throw new Error("This is not a valid token for this cluster.");
  if (needsAdmin && kind !== "admin") throw new Error("This token is read-only. A change needs the admin token.");
  setToken(candidate);
}

async function kindOf(candidate) {
  try {
    return (await get("access", {}, candidate)).token;
  } catch (problem) {
    if (problem.status === 401) return "none";
    throw problem;
  }
}

export const hasAdminToken = () => token()?.startsWith("admin-") ?? false;

export function askForToken() {
  ask({
    title: "Enter a token", confirm: "Use token", needsAdmin: false, fields: () => tokenField("Token"),
    text: "The admin token allows changes. A token created with --read-messages shows messages.",
    run: (values) => acceptToken(values.token, false),
  });
}

/** Asks for name and password, and then goes on with the question `next`, if there is one. */
export function askToLogIn(next) {
  ask({
    title: "Log in", confirm: "Log in", needsAdmin: false,
    text: "Log in as a user of this cluster. Your permissions determine what you can see and change.",
    fields: () => [
      field("User", "user", { required: true, autocomplete: "username" }),
      field("Password", "password", { type: "password", required: true, autocomplete: "current-password" }),
    ],
    async run(values) {
      await logIn(values.user, values.password).catch((problem) => {
        throw problem.status === 401 ? new Error("The name or the password is wrong.") : problem;
      });
      return next;
    },
  });
}

export const unlockButtons = () =>
  h("div.row", button("Log in", () => askToLogIn(), { look: "primary" }), button("Enter a token", askForToken));

/**
 * Opens a question: { title, text, fields, confirm, isDangerous, run }. It asks for a login or token, if needed.
 * `fields` makes the inputs from their present values. `run` gets these values after the user has confirmed. It
 * returns a text that tells what was done, or the next question.
 */
export function ask(question) {
  const { needsAdmin = true } = question;
  asked = { ...question, values: {}, wantsToken: needsAdmin && !hasAdminToken() && !user() };
  patch(dialog, []);
  draw();
  if (!dialog.open) dialog.showModal();
  dialog.querySelector("input, select, textarea, footer button").focus();
}

function draw() {
  const { title, text, fields, confirm, isDangerous, values, wantsToken, isBusy, problem } = asked;
  const onchange = ({ currentTarget }) => {
    asked.values = Object.fromEntries(new FormData(currentTarget));
    draw();
  };
  patch(dialog, h("form", { onsubmit: submitted(answer), onchange },
    h("h2", { id: "question" }, title),
    h("p", text),
    fields?.(values),
    wantsToken && [tokenField("Admin token"),
      h("div", button("Log in instead", () => askToLogIn({ ...asked, problem: null, isBusy: false })))],
    problem && h("div", { role: "alert" }, callout("critical", problem)),
    h("footer", button("Cancel", () => dialog.close()),
      h("button.button.primary", { class: isDangerous && "critical", "aria-disabled": isBusy && "true" }, confirm))));
}

async function answer(values) {
  const question = asked;
  if (question.isBusy) return;
  const isShown = () => asked === question && dialog.open;
  Object.assign(question, { isBusy: true, problem: null });
  draw();
  try {
    if (question.wantsToken) await acceptToken(values.token, true);
    question.wantsToken = false;
    const result = await question.run(values);
    if (typeof result === "object") return isShown() && ask(result);
    if (isShown()) dialog.close();
    if (result) toast(result);
    reload();
  } catch (problem) {
    if (problem instanceof Problem && problem.status === 401) question.wantsToken = true;
    Object.assign(question, { isBusy: false, problem: sentence(problem.message) });
    if (isShown()) draw();
    else toast(question.problem);
  }
}

// The form may hold a token or a password, so it does not stay in the document.
dialog.addEventListener("close", () => dialog.open || patch(dialog, []));

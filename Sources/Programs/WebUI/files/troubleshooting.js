// The handbook's section about one alarm. The node serves that page, so it is there without a network, too.

import { Problem, watch } from "./api.js";
import { h } from "./dom.js";
import { empty, heading, loaded, parent } from "./parts.js";
import { route } from "./route.js";

async function load() {
  const answer = await fetch("Troubleshooting.md").catch(() => null);
  if (!answer?.ok) throw new Problem(0, "no-answer", "the node is not responding");
  return answer.text();
}

/** A paragraph of Markdown. The node does not serve the other pages, so a link only names its page. */
const paragraph = (text) => h("p", text.replace(/\[(.*?)\]\(#.*?\)/g, "$1")
  .replace(/\[(.*?)\]\((?:.*?\/)?(\w+\.md).*?\)/g, "$1 (handbook: $2)")
  .split("`").map((part, at) => (at % 2 ? h("code", part) : part.replaceAll("**", ""))));

export function troubleshootingView() {
  const { name = "" } = route();
  const title = `### \`${name}\`\n`;
  return [
    heading({ title: name, above: parent("overview", "Overview"), below: "From the handbook: Troubleshooting" }),
    loaded(watch("troubleshooting", "", load, false), (page) => {
      const section = page.split(/^(?=#+ )/m).find((one) => one.startsWith(title));
      return h("section.card", section
        ? h("div.prose", section.slice(title.length).trim().split(/\n\n|\n(?=- )/).map(paragraph))
        : empty("There is no such alarm"));
    }),
  ];
}

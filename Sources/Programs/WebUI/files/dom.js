// Views describe elements with `h`, and `patch` changes the document to match. Elements that are there already stay,
// so a new answer of the node keeps focus, selection and scroll positions. Data becomes text nodes and attributes only.

const SVG = "http://www.w3.org/2000/svg";
const descriptions = new WeakMap();

/**
 * Describes an element. `selector` is a tag with classes, as in "td.number".
 * Attributes are optional. `key` identifies an element among its siblings, and "onclick" and the like take functions.
 * Children are descriptions, texts, numbers or arrays of them. Null, undefined and false are left out.
 */
export function h(selector, ...rest) {
  const [tag, ...classes] = selector.split(".");
  const { key, ...attributes } = rest[0]?.constructor === Object ? rest.shift() : {};
  attributes.class = [...classes, attributes.class].filter(Boolean).join(" ") || null;
  return new Description(tag, key, attributes, rest);
}

class Description {
  constructor(tag, key, attributes, children) {
    Object.assign(this, { tag, key, attributes, children });
  }
}

/** Changes the children of `parent` to match `children`. */
export function patch(parent, children) {
  const unused = new Map([...parent.childNodes].map((node) => [descriptions.get(node)?.identity ?? node, node]));
  const nodes = identify([children], "").map(([identity, child]) => {
    const node = unused.get(identity) ?? create(parent, child);
    unused.delete(identity);
    update(node, child);
    descriptions.set(node, { identity, attributes: child.attributes });
    return node;
  });
  for (const node of unused.values()) node.remove();
  arrange(parent, nodes);
}

/** Flattens children into [identity, child]. Omitted children keep their place, so they do not shift their siblings. */
function identify(children, path) {
  return children.flatMap((child, index) => {
    if (Array.isArray(child)) return identify(child, `${path}${index}.`);
    if (child == null || child === false) return [];
    return [[`${path}${child.key === undefined ? index : `=${child.key}`}:${child.tag}`, child]];
  });
}

function create(parent, child) {
  if (!(child instanceof Description)) return document.createTextNode("");
  const isDrawing = child.tag === "svg" || parent.namespaceURI === SVG;
  return isDrawing ? document.createElementNS(SVG, child.tag) : document.createElement(child.tag);
}

function update(node, child) {
  if (!(child instanceof Description)) {
    if (node.data !== String(child)) node.data = child;
    return;
  }
  const before = descriptions.get(node)?.attributes ?? {};
  patch(node, child.children);
  for (const name of Object.keys({ ...before, ...child.attributes })) {
    const value = child.attributes[name];
    if (value === before[name]) continue;
    if (name.startsWith("on")) node[name] = typeof value === "function" ? value : null;
    else if (name === "value" && node.matches("input, select, textarea")) setValue(node, value ?? "");
    else if (value == null || value === false) node.removeAttribute(name);
    else node.setAttribute(name, value === true ? "" : value);
  }
}

/** A field in which the user types keeps its text. */
function setValue(field, value) {
  if (field !== document.activeElement || field.matches("select")) field.value = value;
}

/** Orders the children. A moved element would lose focus and selection, so its siblings move around it instead. */
function arrange(parent, nodes) {
  const held = [document.activeElement, getSelection().anchorNode];
  let next = parent.firstChild;
  for (const node of nodes) {
    const stays = node === next || (node.parentNode === parent && held.some((other) => node.contains(other)));
    if (stays) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

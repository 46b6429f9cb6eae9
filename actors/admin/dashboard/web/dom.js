// Builds and updates the page's elements, and formats numbers. Text from the cluster enters the page only
// through h(), as text nodes and attribute values, and never as markup.

export const byId = id => document.getElementById(id);

/** Creates an element. `tag` may end in classes, as in "span.chip.good". Null and false children are skipped. */
export function h(tag, ...children) {
  const [name, ...classes] = tag.split(".");
  const element = document.createElement(name);
  if (classes.length > 0) element.className = classes.join(" ").trim();
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [key, value] of Object.entries(attributes)) {
    if (key === "style") element.style.cssText = value;  // The Content-Security-Policy forbids the attribute.
    else if (value != null) element.setAttribute(key, value);
  }
  element.append(...children.flat(2).filter(child => child != null && child !== false));
  return element;
}

/** Makes `children` the content of `parent`. Reuses the present elements, which keeps focus, selection and scrolling. */
export function show(parent, ...children) {
  patchChildren(parent, h("div", children.flat()));
}

function patchChildren(present, wanted) {
  const old = [...present.childNodes];
  const next = [...wanted.childNodes];
  next.forEach((child, i) => i < old.length ? patch(old[i], child) : present.append(child));
  old.slice(next.length).forEach(child => child.remove());
}

function patch(present, wanted) {
  if (present.isEqualNode(wanted)) return;
  if (present.nodeName !== wanted.nodeName || present.nodeType !== Node.ELEMENT_NODE) return present.replaceWith(wanted);
  for (const name of present.getAttributeNames()) if (!wanted.hasAttribute(name)) present.removeAttribute(name);
  for (const {name, value} of wanted.attributes) {
    if (name === "style") present.style.cssText = value;
    else if (present.getAttribute(name) !== value) present.setAttribute(name, value);
  }
  patchChildren(present, wanted);
}

/** Sets the options of `select` to `choices`, a list of [value, label], and keeps the selected value if possible. */
export function offer(select, choices) {
  const selected = select.value;
  show(select, choices.map(([value, label]) => h("option", {value}, label)));
  if (choices.some(([value]) => value === selected)) select.value = selected;
}

/** Creates a table. Each row has `cells`, of which the first is the row's heading, and optionally a class `kind`. */
export function table(headings, rows) {
  return h("table",
    h("thead", h("tr", headings.map(text => h("th", {scope: "col"}, text)))),
    h("tbody", rows.map(({cells, kind = ""}) => h(`tr.${kind}`, cells.map((cell, i) =>
      i === 0 ? h("th", {scope: "row"}, cell) : h("td", {"data-label": headings[i]}, cell))))));
}

/** Sends a request to this page's node. Returns the status and the body. Throws if the node does not respond in time. */
export async function request(path, options = {}, timeoutMs = 20000) {
  // fetch() refuses a relative path if the page's address contains a login.
  const url = new URL(path, location.origin + location.pathname);
  const response = await fetch(url, {cache: "no-store", signal: AbortSignal.timeout(timeoutMs), ...options});
  return {ok: response.ok, status: response.status, body: await response.text()};
}

/** Returns the node's explanation in a response. */
export function explanation({status, body}) {
  try {
    const {text, error} = JSON.parse(body);
    return text ?? error ?? `HTTP status ${status}`;
  } catch {
    return `HTTP status ${status}`;
  }
}

// Intl is avoided, because loading it delays the first drawing.
export const number = value => String(value).replace(/(?<!\.\d*)\B(?=(\d{3})+(?!\d))/g, ",");
export const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
export const sentence = text => text.charAt(0).toUpperCase() + text.slice(1);
export const clock = ms => new Date(ms).toTimeString().slice(0, 8);
const digits = value => String(value >= 100 ? Math.round(value) : Number(value.toPrecision(3)));

/** Formats a percentage. Rounds down, so that "100 %" means that no request has failed. */
export const percent = value => value == null ? "–" : value === 100 ? "100 %" : `${(Math.floor(value * 100 + 1e-9) / 100).toFixed(2)} %`;

export function duration(ms) {
  if (ms == null) return "–";
  if (ms < 1000) return `${digits(ms)} ms`;
  if (ms < 100e3) return `${ms < 10e3 ? (ms / 1000).toFixed(1) : Math.round(ms / 1000)} s`;
  if (ms < 7200e3) return `${Math.round(ms / 60e3)} min`;
  return ms < 172800e3 ? `${Math.round(ms / 3600e3)} h` : `${Math.round(ms / 86400e3)} days`;
}

/** The highest bound of the nodes' latency histograms. */
export const LATENCY_US_MAX = 10e6;

export function bytes(value) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(value, 1)) / 10));
  return `${digits(value / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

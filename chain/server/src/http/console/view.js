// Builds elements. Strings only ever become text nodes, so users' data is never parsed as markup.

const SVG = "http://www.w3.org/2000/svg";
const SHOWN_CHARS = 20_000;

export function el(tag, properties = {}, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false));
  return element;
}

export const quiet = (text) => el("p", { className: "quiet" }, text);
export const banded = (band, text = band) => el("span", { className: band }, text);
export const link = (text, onclick) => el("button", { className: "link", type: "button", onclick }, text);
export const short = (id) => el("code", { title: id }, id.slice(0, 12));
export const clipped = (text, chars = 120) => (text.length > chars ? `${text.slice(0, chars)}…` : text);
export const pre = (text) => el("pre", { tabIndex: 0 }, clipped(text, SHOWN_CHARS));

export const count = (number) => number?.toLocaleString("en") ?? "–";
export const figure = (number) => number?.toLocaleString("en", { maximumSignificantDigits: 3 }) ?? "–";
export const percent = (share) => (share === undefined ? "–" : `${figure(100 * share)} %`);
export const time = (ms) => new Date(ms).toISOString().replace("T", " ").replace("Z", " UTC");

export function bytes(number) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, number)) / 10));
  return `${figure(number / 1024 ** power)}\u00a0${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export function table(headings, rows, empty = "None.") {
  if (!rows.length) return quiet(empty);
  const row = (tag) => (cells) => el("tr", {}, cells.map((cell) => el(tag, {}, cell)));
  return el("table", {}, el("thead", {}, row("th")(headings)), el("tbody", {}, rows.map(row("td"))));
}

/** A line through points [x, y], with zero in view. A point without a finite y is a gap. With `bars`, each stands alone. */
export function plot(label, points, { bars = false, xs = points.map(([x]) => x) } = {}) {
  const ys = points.map(([, y]) => y).filter(Number.isFinite);
  const scale = (values, size) => {
    const [low, high] = [Math.min(...values), Math.max(...values)];
    return (value) => ((value - low) / (high - low || 1)) * size;
  };
  const [across, up] = [scale(xs, 100), scale([0, ...ys], 100)];
  const step = ([x, y], at) => {
    if (!Number.isFinite(y)) return "";
    if (bars) return `M${across(x)} ${100 - up(0)}V${100 - up(y)}`;
    return `${Number.isFinite(points[at - 1]?.[1]) ? "L" : "M"}${across(x)} ${100 - up(y)}h0`;
  };
  const [svg, path] = ["svg", "path"].map((tag) => document.createElementNS(SVG, tag));
  const attributes = { viewBox: "-1 -3 102 106", preserveAspectRatio: "none", role: "img", "aria-label": label };
  Object.entries(attributes).forEach(([name, value]) => svg.setAttribute(name, value));
  path.setAttribute("d", points.map(step).join(""));
  path.setAttribute("stroke-linecap", bars ? "butt" : "round");
  svg.append(path);
  return svg;
}

/** A titled part of a page, which shows what its latest `load` gave, or why that failed. */
export class Panel {
  #latest = 0;

  constructor(title, className = "", ...controls) {
    this.heading = el("h2", {}, title);
    this.body = el("div", {}, quiet("Loading…"));
    this.element = el("section", { className, ariaLabel: title }, this.heading, controls, this.body);
  }

  show(...children) {
    this.body.replaceChildren(...el("div", {}, ...children).childNodes);
  }

  /** With `keep`, what is shown stays if the node does not respond. */
  async load(content, { keep = false } = {}) {
    const turn = ++this.#latest;
    try {
      const children = await content();
      if (turn === this.#latest) this.show(children);
    } catch (error) {
      if (turn !== this.#latest || error.name === "AbortError" || (keep && error.status === 0)) return;
      const prefix = error.status === 403 ? "This token does not allow it: " : "";
      this.show(el("p", { className: [403, 404].includes(error.status) ? "quiet" : "critical" }, prefix + error.message));
    }
  }
}

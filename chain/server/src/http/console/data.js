// The page Data: keys and documents, their histories, neighbours and proofs, all as of one height.

import { Refusal, exactJson, json, parseExactly, request } from "./api.js";
import { Panel, bytes, clipped, count, el, figure, link, pre, quiet, table, time } from "./view.js";

const PAGE = 25;
const NEIGHBOURS = 10;
const HISTORY = 100;
const DOCUMENT_TAG = "tensor-chain/document\0";

function encoded(key) {
  if (key === "." || key === "..") throw new Refusal(400, "A browser cannot put this key in a URL. Use tensorchain get.");
  return encodeURIComponent(key);
}

/** In quotes, if it has characters that would not show. */
const visible = (key) => (/^\s|\s$|\s\s|\p{Cc}/u.test(key) ? JSON.stringify(key) : key);

function textOf(value) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(value);
  } catch {
    return `0x${Array.from(value.slice(0, 10_000), (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
  }
}

/** The ledger's keys, narrowed by a prefix. `state` has the height and the shard. */
const keys = (state, prefix) => ({
  headings: ["key"],
  keyOf: (key) => key,

  async page(after) {
    const { keys, more } = await json("/v1/kv", { params: { ...state, prefix, after, limit: PAGE } });
    return { rows: keys.map((key) => [key]), more };
  },

  async read(key) {
    const value = new Uint8Array(await (await request(`/v1/kv/${encoded(key)}`, { params: state })).arrayBuffer());
    const [, name, id] = /^_document:([^/]+)\/(.+)$/s.exec(key) ?? [];
    if (name && textOf(value.slice(0, DOCUMENT_TAG.length)) === DOCUMENT_TAG) return documentAsKey(documents(state, name, ""), id);
    // Only this route tells a vector from other bytes.
    const { vector } = await json(`/v1/vectors/${encoded(key)}`, { params: state }).catch((error) => {
      if (error.status === 0 || error.status >= 500) throw error;
      return {};
    });
    return { vector, shown: vector ? [] : [pre(textOf(value)), quiet(bytes(value.length))] };
  },

  async nearest(vector) {
    const body = { vector, k: NEIGHBOURS, prefix, at: state.at?.toString() };
    const { results } = await json("/v1/nearest", { params: { shard: state.shard }, body });
    return results.map(({ key, score }) => [key, figure(score)]);
  },
});

/** A document that was chosen among all keys. Its neighbours are those in its collection. */
async function documentAsKey(collection, id) {
  const nearest = async (vector) => (await collection.nearest(vector)).map(([id, , score]) => [collection.keyOf(id), score]);
  try {
    return { ...(await collection.read(id)), nearest };
  } catch (error) {
    if (error.status !== 404) throw error;
    return { shown: [quiet("A document of a dropped collection. Delete it with tensorchain collection clean.")] };
  }
}

/** The documents of a collection, narrowed by a filter in JSON. */
function documents(state, name, filterText) {
  const ask = (route, fields) => {
    let filter;
    try {
      filter = filterText.trim() ? parseExactly(filterText) : undefined;
    } catch (error) {
      throw new Refusal(400, `The filter is not JSON: ${error.message}`);
    }
    return json(`/v1/collections/${encoded(name)}/${route}`, { params: { shard: state.shard }, body: { ...fields, filter, at: state.at } });
  };
  return {
    headings: ["id", "text"],
    keyOf: (id) => `_document:${name}/${id}`,

    async page(after) {
      const { documents, next } = await ask("list", { after, limit: PAGE });
      return { rows: documents.map(({ id, text }) => [id, clipped(text)]), more: Boolean(next) };
    },

    async read(id) {
      // The height is that of the document's own shard.
      const { vector, text, metadata } = await exactJson(`/v1/documents/${encoded(name)}/${encoded(id)}`, { params: { at: state.at } });
      return { vector, shown: [pre(text), pre(JSON.stringify(metadata, null, 2))] };
    },

    async nearest(vector) {
      const { results } = await ask("search", { vectors: [vector], k: NEIGHBOURS });
      return results[0].map(({ id, text, score }) => [id, clipped(text), figure(score)]);
    },
  };
}

async function downloadProof(key, state) {
  const proof = await (await request(`/v1/audit/proof/${encoded(key)}`, { params: state })).blob();
  const href = URL.createObjectURL(proof);
  el("a", { href, download: "value.proof" }).click();
  URL.revokeObjectURL(href);
}

export function dataPage({ shard }) {
  const where = el("select", {}, el("option", { value: "" }, "all keys"));
  const [filter, filterName] = [el("input", { size: 32, spellcheck: false }), el("span", {}, "Prefix ")];
  const slider = el("input", { type: "range", min: 0, max: 0, disabled: true, ariaLabel: "Height" });
  const height = el("output");
  const controls = [
    el("form", { onsubmit: (event) => (event.preventDefault(), list([])) },
      el("label", {}, "In ", where), el("label", {}, filterName, filter), el("button", {}, "Apply")),
    el("div", { className: "row" }, height, slider, el("button", { onclick: () => goTo() }, "Latest")),
  ];
  const choice = new Panel("Browse", "", controls);
  const [found, value, neighbours, history] =
    [["Keys", "half"], ["Value"], ["Nearest neighbours"], ["History"]].map((args) => new Panel(...args));
  /** Where each page before the current one ended, and the key or id that is shown. */
  let [ends, chosen] = [[], null];

  const state = () => ({ shard, at: slider.disabled ? undefined : slider.valueAsNumber });
  const source = () => (where.value ? documents(state(), where.value, filter.value) : keys(state(), filter.value));
  const linked = (rows) => rows.map(([id, ...rest]) => [link(clipped(visible(id)), () => choose(id)), ...rest]);

  const previous = el("button", { onclick: () => list(ends.slice(0, -1)) }, "Previous");
  const next = el("button", {}, "Next");
  found.element.append(el("div", { className: "row" }, previous, next));

  function list(pageEnds) {
    ends = pageEnds;
    previous.disabled = !ends.length;
    found.load(async () => {
      const { rows, more } = await source().page(pageEnds.at(-1));
      [next.disabled, next.onclick] = [!more, () => list([...pageEnds, rows.at(-1)[0]])];
      return table(source().headings, linked(rows), "Nothing matches at this height.");
    });
    choose(chosen);
  }

  function choose(id) {
    chosen = id;
    value.heading.textContent = id === null ? "Value" : clipped(visible(id), 300);
    if (id === null) return [value, neighbours, history].forEach((panel) => panel.load(() => quiet("Choose a key.")));
    const [from, then] = [source(), state()];
    const [read, key] = [from.read(id), from.keyOf(id)];
    value.load(async () => {
      const { vector, shown } = await read;
      const note = el("span", { className: "quiet" }, "Check it with tensorchain verify-proof.");
      const onclick = () => downloadProof(key, then).catch((error) => (note.textContent = error.message));
      const numbers = vector ? [pre(JSON.stringify(vector)), quiet(`a vector of ${count(vector.length)} components`)] : [];
      return [...shown, ...numbers, el("div", { className: "row" }, el("button", { onclick }, "Download proof"), note)];
    });
    neighbours.load(async () => {
      const { vector, nearest = from.nearest } = await read;
      return vector ? table([...from.headings, "score"], linked(await nearest(vector))) : quiet("It holds no vector.");
    });
    history.load(() => historyFrom(key));
  }

  async function historyFrom(key, from) {
    const { changes, next } = await exactJson(`/v1/history/${encoded(key)}`, { params: { shard, from, limit: HISTORY } });
    const written = (operation, document) => (document ? `${operation} ${clipped(JSON.stringify(document))}` : operation);
    const row = ({ height, timestamp_ms, operation, document }) =>
      [slider.disabled ? count(height) : link(count(height), () => goTo(height)), time(timestamp_ms), written(operation, document)];
    const onclick = () => history.load(() => historyFrom(key, next));
    return [table(["height", "time", "operation"], changes.map(row), "No changes since the horizon."), next !== undefined && el("button", { onclick }, "Later changes")];
  }

  /** Moves to a height, or to the tip, after learning how far the chain has grown. */
  function goTo(target) {
    choice.load(async () => {
      const [tip, { collections }, { horizon }] = await Promise.all([
        json("/v1/kv", { params: { shard, limit: 1 } }),
        json("/v1/collections").catch(() => ({ collections: [] })),
        // A limited token may not ask for the horizon.
        json("/v1/usage", { params: { shard } }).catch(() => ({ horizon: 0 })),
      ]);
      for (const { name } of collections.filter(({ name }) => ![...where.options].some((option) => option.value === name))) {
        where.append(el("option", { value: name }, `collection ${name}`));
      }
      // All shards together have no one height.
      slider.disabled = tip.height === undefined || tip.token !== undefined;
      Object.assign(slider, { min: horizon, max: tip.height ?? 0, value: target ?? tip.height ?? 0 });
      slider.oninput();
      list(ends);
      return [
        shard !== null && quiet(`Keys and neighbours are from shard ${shard} only.`),
        horizon > 0 && quiet(`History below height ${count(horizon)} has been pruned.`),
      ];
    });
  }

  slider.oninput = () =>
    (height.value = slider.disabled ? "The latest state" : `Height ${count(slider.valueAsNumber)} of ${count(Number(slider.max))}`);
  slider.onchange = () => list(ends);
  where.onchange = () => {
    [filterName.textContent, filter.placeholder] = where.value ? ["Filter ", '{"year": {"$gte": 2020}}'] : ["Prefix ", ""];
    [found.heading.textContent, filter.value, chosen] = [where.value ? "Documents" : "Keys", "", null];
    list([]);
  };
  goTo();

  const details = [value, neighbours, history].map((panel) => panel.element);
  return [choice.element, found.element, el("div", { className: "stack half" }, details)];
}

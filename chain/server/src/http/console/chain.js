// The page Chain: blocks as they arrive, one block in detail, drift, the contract and the codebook.

import { exactJson, json, repeat, watch } from "./api.js";
import { Panel, clipped, count, el, figure, link, plot, quiet, short, table, time } from "./view.js";

const LATEST_BLOCKS = 15;
const SHOWN_ROWS = 50;
/** Drift and the codebook's use read every block of their range. */
const ANALYSED_BLOCKS = 2_000;

const andMore = (all) => all.length > SHOWN_ROWS && quiet(`And ${count(all.length - SHOWN_ROWS)} more.`);
const valueOf = (value) => (value ? clipped(value.text ?? `0x${value.hex}`) : "");

function blockDetails({ hash, timestamp_ms, proposer, changesets, operations, documents, delta, quantized_codes }) {
  const row = ({ operation, key, value }, at) => [operation, clipped(key), documents?.[at] ? clipped(JSON.stringify(documents[at])) : valueOf(value)];
  const components = (delta?.indices ?? []).map((index, at) => [index, delta.values[at]]);
  const code = quantized_codes?.length ? `; nearest codebook entry ${quantized_codes[0]}` : "";
  return [
    table(["hash", "time", "proposer", "transactions"], [[short(hash), time(timestamp_ms), short(proposer), count(changesets)]]),
    components.length > 0 && plot("The block's delta", components, { bars: true, xs: [0, delta.dim - 1] }),
    quiet(`Delta: ${count(components.length)} of ${count(delta?.dim)} components${code}`),
    table(["operation", "key", "value"], operations.slice(0, SHOWN_ROWS).map(row), "No operations."),
    andMore(operations),
  ];
}

function driftPlot({ scanned, points, mean_error, max_error, change }) {
  const range = `Heights ${count(scanned.from)} to ${count(scanned.to)}`;
  return [
    plot("Mean error over heights", points.map(({ to, mean_error }) => [to, mean_error])),
    quiet(`${range}: mean error ${figure(mean_error)} against the codebook, at most ${figure(max_error)}.`),
    change && el("p", { className: "warning" }, `It changes for good at height ${count(change.height)}.`),
  ];
}

function ruleTable({ rules }) {
  const row = ({ name, prefix, subject, shape: { type, ...rest } }) =>
    [name, prefix || "all keys", subject, type, clipped(JSON.stringify(rest))];
  return table(["rule", "prefix", "on", "shape", "parameters"], rules.map(row), "No rules.");
}

function codebookTable({ epoch, metric, installed_at, scanned, entries }) {
  const used = entries.toSorted((a, b) => b.vectors - a.vectors);
  const row = ({ id, vectors, mean_error }) => [id, count(vectors), figure(mean_error)];
  return [
    quiet(`Epoch ${epoch}, by ${metric}, installed at height ${count(installed_at)}. Use since height ${count(scanned.from)}:`),
    table(["entry", "vectors", "mean error"], used.slice(0, SHOWN_ROWS).map(row)),
    andMore(used),
  ];
}

export function chainPage({ signal, shard }) {
  const wanted = el("input", { type: "number", min: 0, required: true });
  const onsubmit = (event) => {
    event.preventDefault();
    open(wanted.valueAsNumber);
  };
  const block = new Panel("Block", "half", el("form", { onsubmit }, el("label", {}, "Height ", wanted), el("button", {}, "Show")));
  const [latest, drift, contract, codebook] = ["Latest blocks", "Drift", "Contract", "Codebook"].map((title) => new Panel(title));

  function open(height) {
    wanted.value = height;
    block.load(async () => blockDetails(await exactJson(`/v1/blocks/${height}`, { params: { shard } })));
  }

  // Rows are added and removed one by one, so that the keyboard's focus stays where it is.
  const list = table(["height", "hash", "operations", "first key"], [[]]);
  const rows = list.tBodies[0];
  rows.replaceChildren();
  function add({ height, hash, operations }) {
    const cells = [link(count(height), () => open(height)), short(hash), count(operations.length), clipped(operations[0]?.key ?? "", 40)];
    rows.prepend(el("tr", {}, cells.map((cell) => el("td", {}, cell))));
    [...rows.children].slice(LATEST_BLOCKS).filter((row) => !row.matches(":focus-within")).forEach((row) => row.remove());
  }

  async function analyse(tip, horizon) {
    open(tip);
    const params = { shard, from: Math.max(horizon, tip - ANALYSED_BLOCKS) };
    contract.load(async () => ruleTable(await json("/v1/contract", { params: { shard } })));
    // One after the other: a node runs few scans at a time.
    await drift.load(async () => driftPlot(await json("/v1/drift/series", { params, signal })));
    await codebook.load(async () => codebookTable(await json("/v1/codebook", { params, signal })));
  }

  let isAnalysed = false;
  async function follow() {
    // A limited token may not ask for the horizon.
    const { horizon } = await json("/v1/usage", { params: { shard } }).catch(() => ({ horizon: 0 }));
    const { height } = await json("/v1/kv", { params: { shard, limit: 1 } });
    if (!isAnalysed) analyse(height, horizon);
    isAnalysed = true;
    rows.replaceChildren();
    latest.show(list);
    for await (const arrived of watch({ shard, from: Math.max(horizon, height - LATEST_BLOCKS + 1) }, signal)) add(arrived);
    return list;
  }
  repeat(signal, () => latest.load(follow, { keep: true }));

  const others = [latest, drift, contract, codebook].map((panel) => panel.element);
  return [el("div", { className: "stack half" }, others), block.element];
}

// The frame around the pages: navigation, the shard, the token, and whether the node responds.

import { connection, json, probe, repeat, setToken } from "./api.js";
import { chainPage } from "./chain.js";
import { clusterPage } from "./cluster.js";
import { dataPage } from "./data.js";
import { el } from "./view.js";

const PAGES = new Map([["#cluster", clusterPage], ["#chain", chainPage], ["#data", dataPage]]);
const find = (selector) => document.querySelector(selector);
const [dialog, shards] = [find("dialog"), find("#shards select")];

let leave = new AbortController();

function showPage() {
  leave.abort();
  leave = new AbortController();
  const name = PAGES.has(location.hash) ? location.hash : "#cluster";
  for (const link of document.querySelectorAll("nav a")) link.ariaCurrent = link.hash === name ? "page" : null;
  const isSharded = shards.length > 1;
  find("#shards").hidden = !isSharded || name === "#cluster";
  const shardNumbers = Array.from(shards.options, (option) => option.value);
  find("main").replaceChildren(...PAGES.get(name)({ signal: leave.signal, shard: isSharded ? shards.value : null, shardNumbers }));
}

async function start() {
  showPage();
  // A limited token may not ask for the shards. Its pages then name none.
  const map = await json("/v1/shards").catch(() => ({ shards: [] }));
  if (map.shards.length > 1 && map.shards.length !== shards.length) {
    shards.replaceChildren(...map.shards.map(({ shard }) => el("option", {}, shard)));
    showPage();
  }
}

function askForToken(wasRefused) {
  leave.abort();
  find("main").replaceChildren();
  find("#change-token").hidden = false;
  find("#token-refused").hidden = !wasRefused;
  if (!dialog.open) dialog.showModal();
}

connection.addEventListener("unauthorized", (event) => askForToken(event.detail));
connection.addEventListener("unreachable", () => (find("#unreachable").hidden = false));
connection.addEventListener("reachable", () => (find("#unreachable").hidden = true));
find("#change-token").addEventListener("click", () => {
  setToken(null);
  askForToken(false);
});
find("dialog form").addEventListener("submit", (event) => {
  event.preventDefault();
  setToken(find("dialog input").value.trim());
  event.target.reset();
  dialog.close();
  start();
});
shards.addEventListener("change", showPage);
addEventListener("hashchange", showPage);

start();
repeat(new AbortController().signal, probe);

// Requests to the node that served the page. The token lives in this module and nowhere else.

const TIMEOUT_MS = 20_000;

let token = null;

/** Dispatches `reachable`, `unreachable` and `unauthorized`; the last has as its detail whether a token was sent. */
export const connection = new EventTarget();

export function setToken(text) {
  token = text;
}

/** A request that the node refused, or that got no response: then the status is 0. */
export class Refusal extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** Sends a GET, or a POST if there is a body. Parameters that are null, undefined or empty are left out. */
export async function request(path, { params = {}, body, signal = AbortSignal.timeout(TIMEOUT_MS) } = {}) {
  const query = new URLSearchParams(Object.entries(params).filter(([, value]) => (value ?? "") !== ""));
  const sent = token;
  const headers = { ...(sent && { authorization: `Bearer ${sent}` }), ...(body && { "content-type": "application/json" }) };
  const options = { method: body ? "POST" : "GET", body: body && JSON.stringify(body), headers, signal, cache: "no-store" };
  let response;
  try {
    response = await fetch(query.size ? `${path}?${query}` : path, options);
  } catch (error) {
    if (error.name === "AbortError") throw error;
    if (error.name !== "TimeoutError") connection.dispatchEvent(new Event("unreachable"));
    throw new Refusal(0, "The node does not respond.");
  }
  if (response.ok) return response;
  if (response.status === 401 && sent === token) {
    connection.dispatchEvent(new CustomEvent("unauthorized", { detail: sent !== null }));
  }
  const refusal = await response.json().catch(() => null);
  throw new Refusal(response.status, refusal?.error?.message ?? `status ${response.status}`);
}

export async function json(path, options) {
  return (await request(path, options)).json();
}

/** Integers beyond 53 bits keep their digits, for `JSON.stringify`. */
export const parseExactly = (text) =>
  JSON.parse(text, (_, value, parsed) => (Math.abs(value) >= 2 ** 53 && /^-?\d+$/.test(parsed?.source) ? JSON.rawJSON(parsed.source) : value));

/** Like `json`, for a response with the metadata of documents. */
export const exactJson = async (path, options) => parseExactly(await (await request(path, options)).text());

/** Any response at all shows that the node is there. A stopped process accepts connections, so this has a short timeout. */
export async function probe() {
  const isThere = await fetch("/livez", { signal: AbortSignal.timeout(3_000), cache: "no-store" }).then(() => true, () => false);
  connection.dispatchEvent(new Event(isThere ? "reachable" : "unreachable"));
}

/** The sum of each metric over its labels. */
export async function metrics() {
  const sums = {};
  for (const [, name, value] of (await (await request("/metrics")).text()).matchAll(/^tensorchain_(\w+).* (\S+)$/gm)) {
    sums[name] = (sums[name] ?? 0) + Number(value);
  }
  return sums;
}

/** Yields the blocks from a height on, until the stream ends. */
export async function* watch(params, signal) {
  const reader = (await request("/v1/watch", { params, signal })).body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = "", read; !(read = await reader.read()).done; ) {
    const events = (rest + read.value).split("\n\n");
    rest = events.pop();
    for (const lines of events.map((event) => event.split("\n")).filter((lines) => lines.includes("event: block"))) {
      yield JSON.parse(lines.find((line) => line.startsWith("data:")).slice("data:".length));
    }
  }
}

/** Calls `step` again and again, with a pause after each call, until the signal aborts. */
export async function repeat(signal, step, pauseMs = 1_000) {
  while (!signal.aborted) {
    if (!document.hidden) await step();
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

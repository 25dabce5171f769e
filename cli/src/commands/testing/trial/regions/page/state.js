// The page's two sources: `meridian try` for its processes, and the public API for all else.
import { signal } from "@preact/signals";

/**
 * @typedef {object} Trial
 * @property {Record<string, string | null>} addresses
 * @property {{ id: string, phase: "running" | "stopped" | "starting" }[]} regions By node id.
 * @property {string} agentId The agent whom the newcomer plays.
 * @property {string} office
 * @property {string} nextOffice
 * @property {boolean} isBroughtForward
 */

const KEY = new URLSearchParams(location.hash.slice(1)).get("key") ?? "";
const HEADERS = { authorization: `Bearer ${KEY}`, "content-type": "application/json" };
const POLL_MS = 1000;
const CALL_MS = 30_000;

export const trial = signal(/** @type {Trial | undefined} */ (undefined));
/** The reason why `meridian try` gives no status. */
export const outage = signal("");
export const board = signal(/** @type {Api.Wallboard} */ ({}));
export const agents = signal(/** @type {Api.AgentState[]} */ ([]));

/** Reads the trial's status, after an action if one is given. @param {object} [action] */
export async function control(action) {
  const options = action && { method: "POST", body: JSON.stringify(action) };
  const response = await fetch("/try/status", { headers: HEADERS, ...options }).catch(() => {
    throw new Error("Meridian has stopped. Start it again, and open the address that it prints");
  });

  if (!response.ok) throw new Error(await response.text());
  trial.value = await response.json();
}

/**
 * Sends a request through the load balancer, as the cluster's operator.
 * @param {string} method
 * @param {object} request
 * @param {AbortSignal} [signal]
 */
async function post(method, request, signal) {
  const address = new URL(`/livechat.v1.${method}`, trial.value?.addresses.operator ?? "");
  const response = await fetch(address, {
    method: "POST",
    headers: HEADERS,
    body: JSON.stringify(request),
    signal,
  });

  if (!response.ok) throw new Error((await response.json()).message);
  return response;
}

/** Returns the answer of a method of the API. @param {string} method @param {object} request */
export async function call(method, request) {
  return (await post(method, request, AbortSignal.timeout(CALL_MS))).json();
}

/** Turns an error into a sentence. @param {unknown} error */
export function describeError(error) {
  const text = error instanceof Error ? error.message : String(error);
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/** Repeats a read while the page is in sight. @param {() => Promise<unknown>} read */
export async function poll(read) {
  // Reads fail while a region is lost, and the page then keeps the last answer.
  if (!document.hidden) await read().catch(console.debug);
  setTimeout(poll, POLL_MS, read);
}

/** Follows the wallboard's stream while the page is in sight. `EventSource` cannot send the key. */
export async function watchBoard() {
  if (outage.value) return;

  const { body } = await post("PageService/WatchWallboard", {});
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; reader && !document.hidden;) {
    const { value, done } = await reader.read();
    if (done) return;

    const events = (rest + value).split("\n\n");
    rest = events.pop() ?? "";
    const newest = events.findLast((event) => event.startsWith("data:"));
    if (newest) board.value = JSON.parse(newest.slice("data:".length));
  }
  await reader?.cancel();
}

export async function refreshState() {
  outage.value = await control().then(() => "", describeError);
  if (outage.value) return;

  agents.value = (await call("SupervisorService/ListAgents", {})).agents ?? [];
}

/** @param {string | undefined} id */
export function findAgent(id) {
  return agents.value.find((agent) => agent.agentId === id);
}

export function nameRegion(id = "") {
  return board.value.names?.regions?.[id] ?? id;
}

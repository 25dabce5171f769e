// Chooses the node that the page uses, and gives every node's host the page's cookie.
// Only a page that has a choice starts this module.
import { noteTrouble, patience, resetPatience } from "./time.js";

/** A node sends an event each second. It is probed after this time without any. */
const SILENCE_MS = 1500;
/** The other nodes are probed too if the answer takes longer than this. */
const HEAD_START_MS = 300;
/** A node keeps the page unless it answers this much later than another. */
const LEAD_MS = 500;
/** The pause between the probes of a node that is not ready. */
const PROBE_PAUSE_MS = 1000;
/** The longest wait for a node that the page can do without. */
const OPTIONAL_MS = 2000;
const PROBE_MS = 5000;
/** A node counts as recovering for this time after a probe that failed or was slow. */
const RECOVERY_MS = 30_000;
/** A working node is left for one whose round trip is shorter by this much. */
const NEARER_MS = 50;
const UPKEEP_MS = 30_000;
const FIRST_READS = /^\/(embed\/.*\/(GetWidget|EstimateWait|GetFileOptions)|\w+\/session)$/;

const NODES = (document.documentElement.dataset.nodes ?? "").split(" ");
const HOME = location.origin;
/** The origins that may hold a cookie. `HOME` may be an address that the nodes share. */
export const HOSTS = [...new Set([HOME, ...NODES])];

/** An event that happens many times. */
class Occasion {
  fire = () => {};
  /** Resolves the next time. */
  next = this.#arm();

  /** @returns {Promise<void>} */
  #arm() {
    return new Promise((resolve) => {
      this.fire = () => {
        this.next = this.#arm();
        resolve();
      };
    });
  }
}

/** The origin that gets the page's calls. */
export let origin = HOME;
export const move = new Occasion();
/** A move, or a stream that works again. Both make a retry worthwhile. */
export const recovery = new Occasion();
export const page = {
  /** A page sets this to delay a move that is not urgent. */
  isBusy: () => false,
  /** Runs if the comparison of the nodes finds no working majority. */
  onMinority() {},
};

let connection = new AbortController();
let callsInFlight = 0;
/** The functions that reconnect the open streams. @type {Set<() => void>} */
const streams = new Set();
let silenceTimer = 0;
/** The time by which a busy node stretches the interval between its events. */
let slackMs = 0;
let isChecking = false;
/** Errors before this time cause no check, because a slow one has just found no better node. */
let quietUntil = 0;
/** True until the page knows which host has its session. */
let isSearching = true;
/** Resolves at the end of that search. @type {Promise<unknown> | undefined} */
let started;
/** True if all nodes were compared, and the page has not had to move since. */
let isSettled = false;
/** The nodes that lack the newest cookie, each with its ticket. @type {Map<string, string>} */
const owed = new Map();
/** The time of each node's last probe that failed or was slow. @type {Map<string, number>} */
const downAt = new Map();
/** The last hand-over to each node. @type {Map<string, Promise<void>>} */
const handOvers = new Map();

const ignore = () => {};
/** @param {number} ms @returns {Promise<void>} */
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** @param {string} host @param {string} path @param {RequestInit} [options] */
function ask(host, path, options) {
  return fetch(`${host}${location.pathname}/${path}`, {
    credentials: "include",
    cache: "no-store",
    signal: AbortSignal.timeout(PROBE_MS),
    ...options,
  });
}

/**
 * @param {string} host
 * @returns {Promise<{ isReady: boolean, isFull: boolean, hasSession: boolean, nodes: string }>}
 */
async function probe(host, signal = AbortSignal.timeout(OPTIONAL_MS)) {
  return (await ask(host, "node", { signal })).json();
}

/** Gives a node the newest cookie, if it lacks that. Never fails. @param {string} node */
function handOver(node) {
  async function redeem() {
    const body = owed.get(node);
    const response = body && (await ask(node, "redeem", { method: "POST", body }));
    if (response && response.ok && owed.get(node) === body) owed.delete(node);
  }

  // An older ticket must not overtake a newer one.
  const done = Promise.resolve(handOvers.get(node)).then(redeem).catch(ignore);
  handOvers.set(node, done);
  return done;
}

/** Copies a new cookie to the other nodes. @param {string} issuer @param {string} ticket */
function spreadCookie(issuer, ticket) {
  owed.delete(issuer);
  for (const node of NODES.filter((node) => node !== issuer)) {
    owed.set(node, ticket);
    handOver(node);
  }
}

/** Deletes the cookie of other hosts. A dark one keeps a revoked cookie. @param {string[]} hosts */
function signOutAt(hosts) {
  const signOuts = hosts.map(async (host) => {
    owed.delete(host);
    await handOvers.get(host);
    await ask(host, "sign-out", { method: "POST", keepalive: true }).catch(ignore);
  });
  return Promise.race([Promise.all(signOuts), sleep(OPTIONAL_MS)]);
}

/** Passes a change of the cookie on. @param {string} node @param {string} path @param {Response} response */
async function shareCookie(node, path, response) {
  const ticket = response.headers.get("meridian-ticket");
  if (ticket) spreadCookie(node, ticket);
  else if (path.endsWith("/ticket")) owed.clear();

  if (path.endsWith("/sign-out")) await signOutAt(HOSTS.filter((host) => host !== node));
}

/** Records a sign of life of the current node, and the longer silence that it announced. */
export function hear(announcedMs = slackMs) {
  const check = () => (callsInFlight || streams.size) && checkNode();
  // A call must not wait for a slow stream to reveal the failure.
  const expire = () =>
    slackMs && !callsInFlight ? (silenceTimer = setTimeout(check, slackMs)) : check();

  slackMs = announcedMs;
  clearTimeout(silenceTimer);
  silenceTimer = setTimeout(expire, SILENCE_MS * patience);
}

/**
 * Probes a node until it is ready. Throws once `signal` has aborted.
 * @param {string} node
 * @param {AbortSignal} signal
 * @param {() => void} onFailure
 */
async function waitReady(node, signal, onFailure) {
  for (;;) {
    const askedAt = performance.now();
    const isReady = (await probe(node, signal).catch(ignore))?.isReady;
    const isSlow = performance.now() - askedAt > OPTIONAL_MS;
    if (isSlow || (!isReady && !signal.aborted)) downAt.set(node, performance.now());
    if (isReady) return node;

    signal.throwIfAborted();
    onFailure();
    await sleep(PROBE_PAUSE_MS * patience);
  }
}

/** Returns the current node if it works, or else the first other that does. @param {AbortSignal} signal */
function findWorkingNode(signal) {
  const current = origin;
  const factor = patience;
  const failure = new Occasion();
  const failed = failure.next.then(() => true);

  /** @param {string} node */
  async function tryNode(node) {
    await Promise.race([sleep(HEAD_START_MS * factor), failed]);
    await waitReady(node, signal, ignore);
    if (owed.has(node)) await handOver(node);
    // A node without the session is the last resort.
    if (owed.has(node)) await sleep(OPTIONAL_MS);
    const hasFailed = await Promise.race([sleep(LEAD_MS * factor), failed]);

    // After a pause of the whole cluster, the first node that is back must not get every page.
    const wasDown = performance.now() - (downAt.get(node) ?? -Infinity) < RECOVERY_MS;
    if (hasFailed && wasDown) await sleep(PROBE_PAUSE_MS * patience + LEAD_MS);
    return node;
  }

  const own = waitReady(current, signal, () => failure.fire());
  return Promise.any([own, ...NODES.filter((node) => node !== current).map(tryNode)]);
}

/** Leaves the current node if it fails and another works. */
async function checkNode() {
  if (isChecking) return;
  isChecking = true;
  const search = new AbortController();
  const timer = setTimeout(() => search.abort(), PROBE_MS * patience);
  const startedAt = performance.now();
  const found = await findWorkingNode(search.signal).catch(() => origin);
  clearTimeout(timer);
  search.abort();
  isChecking = false;

  const wasSlow = performance.now() - startedAt > HEAD_START_MS;
  quietUntil = wasSlow && found === origin ? performance.now() + SILENCE_MS * (patience - 1) : 0;
  if (wasSlow) noteTrouble();
  hear();
  if (found === origin) return;

  isSettled = false;
  connection.abort();
  connection = new AbortController();
  moveTo(found);
}

const doubtNode = () => performance.now() >= quietUntil && checkNode();

/** @param {string} node */
function moveTo(node) {
  origin = node;
  for (const reconnect of streams) reconnect();
  move.fire();
  recovery.fire();
}

/** Returns true if a host works and can store a new visitor's chat. @param {string} host */
async function hasRoom(host) {
  const node = await probe(host).catch(ignore);
  return !!node?.isReady && !node.isFull;
}

/** Leaves a node whose disk is nearly full. Returns true if another has room. */
export async function leaveFullNode() {
  if (!(await probe(origin).catch(ignore))?.isFull) return false;

  const tries = NODES.map(async (node) => ((await hasRoom(node)) ? node : Promise.reject()));
  const found = await Promise.any(tries).catch(() => "");
  if (!found) return false;

  await handOver(found);
  moveTo(found);
  return true;
}

/** Returns the round trip to a host; `Infinity` = it does not work. @param {string} host */
async function measureRoundTrip(host) {
  const times = [];
  // The first probe may include a handshake.
  while (times.length < 2) {
    const startedAt = performance.now();
    if (!(await hasRoom(host))) return Infinity;
    times.push(performance.now() - startedAt);
  }
  return Math.min(...times);
}

/** Moves to a nearer node, at a moment when that interrupts nothing. */
async function approachNearest() {
  const current = origin;
  const hosts = [...new Set([current, ...NODES])];
  const times = await Promise.all(hosts.map(measureRoundTrip));
  const working = NODES.filter((node) => times[hosts.indexOf(node)] < Infinity);
  if (2 * working.length <= NODES.length) page.onMinority();
  const best = Math.min(...times);
  const nearest = best + NEARER_MS < times[0] ? hosts[times.indexOf(best)] : current;

  for (let attempt = 0; attempt < 20 && origin === current; attempt++) {
    const isCalm = !callsInFlight && !isChecking && !owed.has(nearest) && !page.isBusy();
    if (isCalm || nearest === current) {
      isSettled = times.every(Number.isFinite);
      if (nearest !== current) moveTo(nearest);
      return;
    }
    await sleep(250);
  }
}

const renewTicket = () => send(`${location.pathname}/ticket`, { method: "POST" }).catch(ignore);

/** Serves the nodes that were away: they get the cookie, and a near one gets the page back. */
async function catchUp() {
  if (owed.size) await renewTicket();
  // The round trips to struggling nodes say nothing about their distance.
  if (!isSettled && patience === 1) await approachNearest();
}

/** Starts at a host that has the cookie. The page's own may have been dark when that was set. */
async function findSession() {
  /** @param {string} host */
  const checkHost = async (host) => ((await probe(host)).hasSession ? host : Promise.reject());
  const answers = HOSTS.map(checkHost);
  const first = Promise.any(answers).catch(() => "");

  const found = await answers[0].catch(() => first);
  origin = found || HOME;
  isSearching = false;
  return !!found;
}

/**
 * Returns a signal that aborts with either one. Safari lacks `AbortSignal.any` before 17.4.
 * @param {AbortSignal} lasting Loses its listener when `own` aborts.
 * @param {AbortSignal | null} [own]
 */
function joinSignals(lasting, own) {
  if (!own) return lasting;

  const joined = new AbortController();
  for (const source of [lasting, own]) {
    if (source.aborted) joined.abort(source.reason);
    source.addEventListener("abort", () => joined.abort(source.reason), { signal: joined.signal });
  }
  return joined.signal;
}

/** Fetches a path from the current node. A move aborts the request. @param {string} path @param {RequestInit} options */
export async function send(path, options) {
  // The session is usually at home, so a page's first reads do not wait for the search.
  const early = isSearching && FIRST_READS.test(path) && sendTo(HOME, path, options);
  if (early) early.catch(ignore);
  await started;
  return early && origin === HOME ? early : sendTo(origin, path, options);
}

/** @param {string} node @param {string} path @param {RequestInit} options */
async function sendTo(node, path, options) {
  const signal = joinSignals(connection.signal, options.signal);
  const headers = new Headers(options.headers);
  // The nodes read JSON that is labelled as text, which needs no preflight.
  if (node !== HOME && headers.get("content-type") === "application/json")
    headers.delete("content-type");

  // A poll is a stream's way to wait, so its answer may take as long as the stream's next event.
  const calls = headers.has("meridian-poll") ? 0 : 1;
  if (!callsInFlight && (slackMs || !streams.size)) hear();
  callsInFlight += calls;
  try {
    const response = await fetch(node + path, {
      ...options,
      headers,
      signal,
      credentials: "include",
    });
    hear();
    if (response.status >= 500) doubtNode();
    if (response.ok) await shareCookie(node, path, response);
    return response;
  } catch (error) {
    if (node === origin) doubtNode();
    throw error;
  } finally {
    callsInFlight -= calls;
  }
}

/**
 * Watches the node for as long as a stream is open.
 * @param {import("@preact/signals").Signal<string>} state
 * @param {() => void} reconnect
 */
export function guardStream(state, reconnect) {
  streams.add(reconnect);
  hear();
  state.subscribe((value) => {
    if (value === "live") recovery.fire();
    if (value === "broken") doubtNode();
    if (value === "ended") streams.delete(reconnect);
  });
}

const isHomeLost = async () => origin !== HOME && !(await probe(HOME).catch(ignore))?.isReady;

/** Returns true if the page's own address is lost, or if the list of nodes has changed. */
export async function isOutdated() {
  const current = await probe(origin).catch(ignore);
  return !!current?.isReady && (current.nodes !== NODES.join(" ") || (await isHomeLost()));
}

/** Loads the page again, from a node that works. */
export async function reload() {
  const { pathname, search, hash } = location;
  if (await isHomeLost()) location.replace(origin + pathname + search + hash);
  else location.reload();
}

/** Finds the host that has the session, and then keeps the page at the nearest node. */
export async function start() {
  const hasSession = await (started = findSession());
  // A widget's first call checks its cookie for a sign-out, and brings the ticket.
  if (hasSession && !location.pathname.startsWith("/embed/")) await renewTicket();
  setInterval(catchUp, UPKEEP_MS);
  addEventListener("online", () => {
    // The trouble belonged to the previous network.
    resetPatience();
    catchUp();
  });
  approachNearest();
}

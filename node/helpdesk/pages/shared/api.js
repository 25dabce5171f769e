// The client of the JSON API. Cookies identify the caller.
import { signal } from "@preact/signals";
import * as failover from "./nodes.js";
import { noteTrouble, parseDuration, patience } from "./time.js";

/** The prefix of all calls. It selects the page's cookie. */
export const API = `${location.pathname}/api`;

const { dataset } = document.documentElement;
/** Set if other nodes accept this origin. */
export const nodes = `${dataset.nodes} ${dataset.public}`.split(" ").includes(location.origin)
  ? failover
  : undefined;
nodes?.start();

/** Returns a path at the current node. */
export const locate = (path = "") => (path[0] === "/" ? (nodes?.origin ?? "") + path : path);
export const reloadPage = () => (nodes ?? location).reload();

/** True if the node that answered last has other pages, and so lacks the modules of this one. */
export const hasNewVersion = signal(false);

let clusterUuid = "";
/** Counts the restores and recoveries under this page. Each reuses the numbers of lost entries. */
export const restores = signal(0);

/** The credentials of a page that needs more than its cookie. */
export const credentials = {
  /** @type {(chatId?: string) => Record<string, string>} */
  getHeaders: () => ({}),
  /** Replaces rejected credentials. Returns true if there are new ones. @type {(sent: Record<string, string>) => Promise<boolean>} */
  renew: async () => false,
  /** Takes new credentials. @type {(response: Response, sent: Record<string, string>) => void} */
  update: () => {},
};

/** Every stream starts with an event. If it takes longer, a proxy holds it or the node is slow. */
const FIRST_EVENT_MS = 5000;
/** A node sends an event each second, or announces less. A proxy in front of a frozen node sends nothing. */
const SILENCE_MS = 4000;
/** A node answers a poll within this time. */
const POLL_MS = 10_000;
/** The page polls for this long before it tries a stream again, and longer after each failure. */
const POLLING_MS = 30_000;
const POLLING_MAX_MS = 600_000;
/** The length of the last period of polling; 0 = streams work. */
let pollingMs = 0;
let pollUntil = 0;
/** The streams of a desk that name the same id take turns to send the event of each second. */
let pageId = createId();
/** The time of the last event on any stream. */
let heardAt = 0;
/** Fires "success" after each successful call. */
const calls = new EventTarget();

/** An outage is announced after this time without a ready node. A failover ends sooner. */
const OUTAGE_MS = 5000;
/** The interval of the probes while no node is ready, and the time that each may take. */
const PROBE_MS = 3000;
/** A stream that stays broken for this long causes a probe. One that changes its node does not. */
const BROKEN_MS = 2000;

/**
 * The cluster as this page finds it. It is "down" if nodes answer, but none is ready, so the
 * person's network works. It is "silent" if no node answers, which may have either cause.
 * It is "doubtful" before either has lasted.
 */
export const service = signal(/** @type {"up" | "doubtful" | "down" | "silent"} */ ("up"));
let isCheckingService = false;
/** Errors before this time cause no probe, because the page is patient and has just made one. */
let quietUntil = 0;

/** Asks hosts whether they are ready. Returns as soon as one is. @param {string[]} hosts */
async function probeHosts(hosts) {
  const signal = AbortSignal.timeout(PROBE_MS);
  /** @type {"down" | "silent"} */
  let failure = "silent";

  /** @param {string} host */
  async function probe(host) {
    const url = `${host}${location.pathname}/node`;
    const { isReady } = await (await fetch(url, { cache: "no-store", signal })).json();
    if (isReady === false) failure = "down";
    return isReady ? /** @type {const} */ ("up") : Promise.reject();
  }

  return Promise.any(hosts.map(probe)).catch(() => failure);
}

/**
 * Keeps `service` current until a node is ready. Only a sign of trouble starts this.
 * @param {number} [staleMs] The time for which a node says that it has had no leader.
 */
async function checkService(staleMs = 0) {
  if (staleMs && service.peek() === "up") service.value = "doubtful";
  if (isCheckingService || (!staleMs && performance.now() < quietUntil)) return;

  isCheckingService = true;
  const dueAt = performance.now() - staleMs + OUTAGE_MS;
  for (;;) {
    const pause = new Promise((resolve) => setTimeout(resolve, PROBE_MS));
    const found = await probeHosts(nodes?.HOSTS ?? [""]);
    if (found === "up") break;

    service.value = performance.now() < dueAt ? "doubtful" : found;
    await pause;
    // The outage may be an overload, which the probes of all pages would prolong.
    if (service.peek() !== "doubtful")
      await Promise.race([waitForSuccess(PROBE_MS * (patience - 1)), nodes?.recovery.next]);
  }
  quietUntil = performance.now() + PROBE_MS * (patience - 1);
  isCheckingService = false;
  service.value = "up";
}

// A node takes some seconds to notice that the others are gone, and counts as ready until then.
if (nodes) {
  nodes.page.onMinority = () => {
    for (let round = 1; round <= 5; round++) setTimeout(checkService, round * PROBE_MS);
  };
}

/**
 * The status codes of gRPC, as the JSON API spells them.
 * @typedef {"canceled" | "unknown" | "invalid_argument" | "deadline_exceeded" | "not_found"
 *   | "already_exists" | "permission_denied" | "resource_exhausted" | "failed_precondition"
 *   | "aborted" | "out_of_range" | "unimplemented" | "internal" | "unavailable" | "data_loss"
 *   | "unauthenticated"} ErrorCode
 */
/** @typedef {{ code?: ErrorCode, message?: string, details?: { debug?: object }[] }} ErrorBody */

/** @type {ErrorCode[]} */
const TRANSIENT_CODES = ["unavailable", "deadline_exceeded", "canceled", "internal", "unknown"];
/** @type {ErrorBody} */
const TOO_LARGE = { code: "out_of_range", details: [{ debug: { reason: "FILE_TOO_LARGE" } }] };

export class ApiError extends Error {
  /** @param {ErrorBody} body */
  constructor({ code = "unavailable", message, details = [] }) {
    super(message);
    const info = Object.assign({}, ...details.map((detail) => detail.debug));
    this.code = code;
    /** @type {string} */
    this.reason = info.reason ?? "";
    /** The field to correct. @type {string} */
    this.field = info.fieldViolations?.[0]?.field ?? "";
    /** The name of the limit that was reached. @type {string} */
    this.limit = info.violations?.[0]?.subject ?? "";
    this.retryMs = parseDuration(info.retryDelay);
    /** True if the same request may succeed later. */
    this.transient = this.retryMs > 0 || TRANSIENT_CODES.includes(code);
  }

  /** Treats errors of the network or a proxy as "unavailable". @param {unknown} error */
  static from(error) {
    return error instanceof ApiError ? error : new ApiError({ message: String(error) });
  }
}

/** @param {number} attempt @param {ApiError} error @param {Promise<void>} [wakeUp] */
function backOff(attempt, error, wakeUp) {
  const ms = Math.min(250 * 2 ** attempt, 2000) * (0.5 + Math.random());
  return new Promise((resolve) => {
    setTimeout(resolve, Math.max(ms, error.retryMs));
    if (error.code !== "resource_exhausted") wakeUp?.then(resolve);
  });
}

/** Waits for a successful call, at most for `ms`. @param {number} ms @param {AbortSignal} [signal] */
function waitForSuccess(ms, signal) {
  return new Promise((resolve) => {
    setTimeout(resolve, ms);
    signal?.addEventListener("abort", resolve);
    calls.addEventListener("success", resolve, { once: true });
  });
}

/** Returns a random id. Frames in an `http:` website lack `crypto.randomUUID`. */
export function createId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/**
 * Fetches with the page's credentials, or throws an `ApiError`.
 * @param {string} url
 * @param {RequestInit} [options]
 * @param {string} [chatId] The chat that the request concerns.
 * @returns {Promise<Response>}
 */
export async function fetchChecked(url, options = {}, chatId = url.match(/chat_id=([^&]*)/)?.[1]) {
  let given = credentials.getHeaders(chatId);
  async function send() {
    const headers = { ...given, ...options.headers };
    const response = await (nodes?.send ?? fetch)(url, { ...options, headers });
    credentials.update(response, given);
    return response;
  }

  try {
    let response = await send();
    if (response.status === 401 && (await credentials.renew(given))) {
      given = credentials.getHeaders(chatId);
      response = await send();
    }
    const staleMs = Number(response.headers.get("meridian-stale-ms"));
    if (staleMs) checkService(staleMs);
    const version = response.headers.get("meridian-pages") ?? "";
    // Only calls name the version. A proxy's error withdraws it, since a reload would then fail.
    if (version || response.status >= 500) hasNewVersion.value = !import.meta.url.includes(version);
    const knownUuid = clusterUuid;
    clusterUuid = response.headers.get("meridian-cluster-uuid") || knownUuid;
    // Subscribers close their streams at once, so no answer to an old position is applied.
    if (knownUuid && knownUuid !== clusterUuid) restores.value++;
    if (response.ok) return response;

    // A proxy refuses a large body with a page of its own.
    if (response.status === 413) throw new ApiError(TOO_LARGE);
    throw new ApiError(await response.json());
  } catch (error) {
    throw ApiError.from(error);
  }
}

/**
 * @param {string} method
 * @param {object} request
 * @param {AbortSignal} signal
 * @param {Record<string, string>} [extraHeaders]
 */
function post(method, request, signal, extraHeaders) {
  const headers = { ...extraHeaders, "content-type": "application/json" };
  const options = { method: "POST", headers, body: JSON.stringify(request), signal };
  const { chatId } = /** @type {{ chatId?: string }} */ (request);
  return fetchChecked(`${API}/livechat.v1.${method}`, options, chatId);
}

/**
 * Calls a method once. Throws an `ApiError`.
 * @template {keyof Api.Calls} M
 * @param {M} method
 * @param {Api.Calls[M]["request"]} request
 * @returns {Promise<Api.Calls[M]["response"]>}
 */
export async function call(method, request) {
  try {
    const response = await post(method, request, AbortSignal.timeout(10_000));
    calls.dispatchEvent(new Event("success"));
    return await response.json();
  } catch (error) {
    throw ApiError.from(error);
  }
}

/**
 * Repeats an idempotent call after transient errors, except limits. `onRetry` may throw.
 * @template T
 * @param {() => Promise<T>} action
 * @param {(error: ApiError) => void} [onRetry]
 */
export async function retry(action, onRetry) {
  for (let attempt = 0; ; attempt++) {
    const wakeUp = nodes?.recovery.next;
    try {
      return await action();
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.reason === "LIMIT_EXCEEDED") {
        if (await nodes?.leaveFullNode()) continue;
        throw error;
      }
      // An agent is also fenced while the desk resumes its session.
      if (!error.transient && error.reason !== "SESSION_FENCED") throw error;
      if (TRANSIENT_CODES.includes(error.code)) checkService();
      onRetry?.(error);
      await backOff(attempt, error, wakeUp);
    }
  }
}

function startPolling() {
  // Streams that are held back together count as one failure.
  if (pollingMs && performance.now() < pollUntil) return;

  pollingMs = Math.min(4 * pollingMs || POLLING_MS, POLLING_MAX_MS);
  pollUntil = performance.now() + pollingMs;
}

/** @param {Response} response */
async function* readEvents(response) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = "", chunk; (chunk = (await reader?.read())?.value);) {
    const events = (rest + chunk).split("\n\n");
    rest = events.pop() ?? "";
    for (const event of events) {
      const fields = Object.fromEntries(event.split("\n").map((line) => line.split(/: ?(.*)/s)));
      if (fields.data) yield { type: fields.event, data: JSON.parse(fields.data) };
    }
  }
}

/**
 * Follows a stream, and reconnects if it breaks or stays silent. Polls if a proxy buffers it, which
 * shows in a node that answers a probe while the stream has no first event. A slow node can look
 * the same, so the page tries streams again later. A stream that `isSession` leaves these trials to
 * the others, because each new one withdraws the agent's offers.
 * @template {keyof Api.Streams} M
 * @param {M} method
 * @param {() => Api.Streams[M]["request"]} buildRequest
 * @param {(message: Api.Streams[M]["response"]) => void} onMessage
 * @param {{ onEnd?: (error?: ApiError) => void, onSummary?: (summary: any) => void, silenceMs?: number, isSession?: boolean }} [options]
 */
export function watch(
  method,
  buildRequest,
  onMessage,
  { onEnd, onSummary, silenceMs = 20_000, isSession } = {},
) {
  const state = signal(/** @type {"connecting" | "live" | "broken" | "ended"} */ ("connecting"));
  let connection = new AbortController();
  const reconnect = () => connection.abort();
  const isEnded = () => state.peek() === "ended";

  function close() {
    state.value = "ended";
    connection.abort();
  }

  async function follow() {
    // Busy nodes make returning widgets wait.
    let queueMs = 0;

    for (let attempt = 0, ticket = ""; !isEnded(); attempt++) {
      const isPolling = pollingMs && (isSession || performance.now() < pollUntil);
      const poll = isPolling ? ticket || "1" : "";
      const wakeUp = nodes?.move.next;
      let error = new ApiError({});
      let isNodeUp = false;
      let isBuffered = false;
      let slackMs = 0;
      let turnMs = 0;
      const sentId = pageId;
      const firstMs = poll ? silenceMs : Math.min(silenceMs, FIRST_EVENT_MS * patience + queueMs);
      const probe = async () => (isNodeUp = (await probeHosts([nodes?.origin ?? ""])) === "up");
      const probeTimer = poll ? 0 : setTimeout(probe, firstMs / 2);
      const giveUp = () => {
        if (!isBuffered) noteTrouble();
        connection.abort();
      };
      let watchdog = setTimeout(() => {
        isBuffered = isNodeUp;
        giveUp();
      }, firstMs);
      connection = new AbortController();
      ticket = "";
      try {
        const accept = `text/event-stream; form=lean; page=${sentId}`;
        const headers = { accept, ...(poll && { "meridian-poll": poll }) };
        const response = await post(method, buildRequest(), connection.signal, headers);
        for await (const { type, data } of readEvents(response)) {
          if (type === "end" || isEnded()) return;
          if (type === "error") throw new ApiError(data);
          clearTimeout(watchdog);
          clearTimeout(probeTimer);
          if (!poll) pollingMs = 0;
          if (type === "alive" && !poll) queueMs = slackMs = (data.intervalMs ?? 1000) - 1000;
          if (type === "alive") turnMs = ((data.streams ?? 1) - 1) * 1000;
          const limitMs = Math.min(silenceMs, SILENCE_MS * patience + slackMs);
          const turnAt = (heardAt = performance.now()) + turnMs;
          const expire = () => {
            // Until this stream's turn, the events of the others count for it.
            const leftMs = Math.min(heardAt, turnAt) + limitMs - performance.now();
            // The last timer lets a page that was busy read its events first.
            watchdog = leftMs > 0 ? setTimeout(expire, leftMs) : setTimeout(giveUp, 500);
          };
          watchdog = setTimeout(expire, poll ? silenceMs : limitMs);
          nodes?.hear(poll ? POLL_MS : slackMs);
          attempt = 0;
          state.value = "live";
          // A bug in the handler must not look like a network error.
          if (!type) queueMicrotask(() => onMessage(data));
          if (type === "summary") queueMicrotask(() => onSummary?.(data));
        }
        ticket = response.headers.get("meridian-poll") ?? "";
      } catch (cause) {
        error = ApiError.from(cause);
      } finally {
        clearTimeout(watchdog);
        clearTimeout(probeTimer);
      }
      if (!error.transient || isEnded()) return error;

      if (isBuffered) startPolling();
      if (isBuffered || ticket) continue;
      if (!connection.signal.aborted) noteTrouble();
      // The node may not know that the stream is lost, and would go on giving it turns.
      if (state.peek() === "live" && sentId === pageId) pageId = createId();
      // This spreads the return of a busy node's widgets.
      if (slackMs && !connection.signal.aborted) {
        nodes?.hear();
        await waitForSuccess(Math.random() * slackMs, connection.signal);
      }
      if (isEnded()) return;

      state.value = "broken";
      if (TRANSIENT_CODES.includes(error.code))
        setTimeout(() => state.peek() === "broken" && checkService(), BROKEN_MS);
      await backOff(attempt, error, wakeUp);
    }
  }

  nodes?.guardStream(state, reconnect);
  follow().then((error) => {
    if (isEnded()) return;
    close();
    onEnd?.(error);
  });
  return { state, reconnect, close };
}

// The client of the JSON API. Cookies identify the caller.
import { signal } from "@preact/signals";
import { parseDuration } from "./time.js";

/** The prefix of all calls. It selects the page's cookie. */
export const API = `${location.pathname}/api`;

/** The version of the pages on the node that answered last. */
export let nodeVersion = "";

/** Extra headers for every request. @type {Record<string, string>} */
export const headers = {};

export class ApiError extends Error {
  /** @param {{ code?: string, message?: string, details?: { debug?: object }[] }} body */
  constructor({ code = "unavailable", message, details = [] }) {
    super(message);
    const info = Object.assign({}, ...details.map((detail) => detail.debug));
    this.code = code;
    /** @type {string} */
    this.reason = info.reason ?? "";
    this.retryMs = parseDuration(info.retryDelay);
    /** True if the same request may succeed later. */
    this.transient = this.retryMs > 0 || /unavailable|deadline|cancel|internal|unknown/.test(code);
  }

  /** Treats errors of the network or a proxy as "unavailable". @param {unknown} error */
  static from(error) {
    return error instanceof ApiError ? error : new ApiError({ message: String(error) });
  }
}

/** @param {number} attempt @param {ApiError} error */
function backOff(attempt, error) {
  const ms = Math.min(250 * 2 ** attempt, 2000) * (0.5 + Math.random());
  return new Promise((resolve) => setTimeout(resolve, Math.max(ms, error.retryMs)));
}

/** Fetches, or throws an `ApiError`. @param {string} url @param {RequestInit} options */
export async function fetchChecked(url, options) {
  try {
    const response = await fetch(url, options);
    nodeVersion = response.headers.get("meridian-pages") ?? "";
    if (!response.ok) throw new ApiError(await response.json());
    return response;
  } catch (error) {
    throw ApiError.from(error);
  }
}

/** @param {string} method @param {object} request @param {AbortSignal} signal */
function post(method, request, signal) {
  return fetchChecked(`${API}/livechat.v1.${method}`, {
    method: "POST",
    headers: { ...headers, "content-type": "application/json" },
    body: JSON.stringify(request),
    signal,
  });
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
    return await (await post(method, request, AbortSignal.timeout(10_000))).json();
  } catch (error) {
    throw ApiError.from(error);
  }
}

/**
 * Repeats an idempotent call while its error is transient. `onRetry` may throw to give up.
 * @template T
 * @param {() => Promise<T>} action
 * @param {(error: ApiError) => void} [onRetry]
 */
export async function retry(action, onRetry) {
  for (let attempt = 0; ; attempt++) {
    try {
      return await action();
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      // An agent is also fenced while the desk resumes its session.
      if (!error.transient && error.reason !== "SESSION_FENCED") throw error;
      onRetry?.(error);
      await backOff(attempt, error);
    }
  }
}

/** Yields server-sent events. @param {Response} response */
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
 * Follows a stream, and reconnects if it breaks or stays silent.
 * @template {keyof Api.Streams} M
 * @param {M} method
 * @param {() => Api.Streams[M]["request"]} buildRequest
 * @param {(message: Api.Streams[M]["response"]) => void} onMessage
 * @param {{ onEnd?: (error?: ApiError) => void, silenceMs?: number }} [options]
 */
export function watch(method, buildRequest, onMessage, { onEnd, silenceMs = 20_000 } = {}) {
  const state = signal(/** @type {"connecting" | "live" | "broken" | "ended"} */ ("connecting"));
  let connection = new AbortController();
  const reconnect = () => connection.abort();
  const isEnded = () => state.peek() === "ended";

  function close() {
    state.value = "ended";
    connection.abort();
  }

  async function follow() {
    for (let attempt = 0; !isEnded(); attempt++) {
      connection = new AbortController();
      let watchdog = setTimeout(reconnect, silenceMs);
      let error = new ApiError({});
      try {
        const response = await post(method, buildRequest(), connection.signal);
        for await (const { type, data } of readEvents(response)) {
          if (type === "end" || isEnded()) return;
          if (type === "error") throw new ApiError(data);
          clearTimeout(watchdog);
          watchdog = setTimeout(reconnect, silenceMs);
          attempt = 0;
          state.value = "live";
          // A bug in the handler must not look like a network error.
          if (!type) queueMicrotask(() => onMessage(data));
        }
      } catch (cause) {
        error = ApiError.from(cause);
      } finally {
        clearTimeout(watchdog);
      }
      if (!error.transient || isEnded()) return error;
      state.value = "broken";
      await backOff(attempt, error);
    }
  }

  follow().then((error) => {
    if (isEnded()) return;
    close();
    onEnd?.(error);
  });
  return { state, reconnect, close };
}

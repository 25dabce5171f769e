// Sign-in and upgrades of desk and wallboard.
import { fetchChecked, hasNewVersion, nodes, reloadPage, retry } from "./api.js";

/** @param {string} path @param {RequestInit} [options] */
function fetchPagePath(path, options) {
  const signal = AbortSignal.timeout(10_000);
  return fetchChecked(`${location.pathname}/${path}`, { ...options, signal });
}

/**
 * A sign-in link that would replace a session.
 * @typedef {{ current: string, next: string, key: string }} SessionSwitch
 */

/**
 * The node's word on a session.
 * @typedef {object} Session
 * @property {boolean} signedIn
 * @property {string} [agentId] The person's agent, if the node can tell before `WhoAmI`.
 * @property {SessionSwitch} [link] Set if a sign-in has kept another session.
 */

/** @param {Response} response */
const readAgentId = (response) => response.headers.get("meridian-agent") ?? undefined;

/**
 * Exchanges an API key for the page's cookie. Throws an `ApiError`. Only the next call shows
 * whether the browser has kept the cookie.
 * @param {string} key
 * @param {boolean} [keepSession] True to leave another session as it is.
 * @returns {Promise<Session>}
 */
export async function signIn(key, keepSession) {
  const headers = { authorization: `Bearer ${encodeURI(key.trim())}` };
  const path = keepSession ? "sign-in?keep-session" : "sign-in";
  const response = await fetchPagePath(path, { method: "POST", headers });
  return response.status === 200
    ? { signedIn: true, link: { ...(await response.json()), key } }
    : { signedIn: true, agentId: readAgentId(response) };
}

/** @returns {Promise<Session>} */
async function readSession() {
  const response = await retry(() => fetchPagePath("session"));
  return { ...(await response.json()), agentId: readAgentId(response) };
}

/** Exchanges the token of a one-time link for the desk's cookie. @param {string} token */
export function redeemLink(token) {
  const headers = { authorization: `Bearer ${encodeURI(token)}` };
  return fetchPagePath("link", { method: "POST", headers });
}

/** Asks for a one-time link by email. @param {string} address */
export function requestLink(address) {
  return fetchPagePath("new-link", { method: "POST", body: address });
}

/** Restarts the session's idle time. */
export function reportActivity() {
  return fetchPagePath("activity", { method: "POST" });
}

/** Ends the session. It outlasts a change of node. */
export async function signOut() {
  const deadline = Date.now() + 10_000;
  await retry(
    () => fetchPagePath("sign-out", { method: "POST" }),
    (error) => {
      if (Date.now() > deadline) throw error;
    },
  );
}

/**
 * Finds the session. Consumes the `#key=` and `#link=` of sign-in links, and OIDC's `#error=`.
 * @returns {Promise<Session & { error: string, token: string }>} `error` is "key" for a rejected
 *   key. `link` and the one-time `token` wait for consent, because any website or mail scanner can
 *   open a link.
 */
export async function resumeSession() {
  const fragment = new URLSearchParams(location.hash.slice(1));
  // A fragment that starts with a slash names a page of the desk.
  if (!location.hash.startsWith("#/")) {
    history.replaceState(history.state, "", location.pathname + location.search);
  }
  const key = fragment.get("key");
  let error = fragment.get("error") ?? "";
  let session;
  try {
    if (key) session = await retry(() => signIn(key, true));
  } catch {
    error = "key";
  }
  session ??= await readSession();
  return { ...session, error, token: fragment.get("link") ?? "" };
}

/**
 * Reloads if the nodes have another version or other addresses, unless a field has unsent text. It
 * checks only once a minute, because the nodes disagree during a rolling upgrade.
 * @param {() => boolean} [mayReload]
 */
export function reloadOnNewVersion(mayReload = () => true) {
  setInterval(async () => {
    // A working desk would probe its node in vain.
    if (!mayReload()) return;

    const isOutdated = hasNewVersion.value || (await nodes?.isOutdated());
    const writing = [...document.querySelectorAll("textarea")].some((field) => field.value);
    if (isOutdated && !writing && mayReload()) reloadPage();
  }, 60_000);
}

// Sign-in and upgrades of desk and wallboard.
import { fetchChecked, nodeVersion, nodes, reloadPage, retry } from "./api.js";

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
 * Exchanges an API key for the page's cookie. Throws an `ApiError`.
 * @param {string} key
 * @param {boolean} [keepSession] True to leave another session as it is.
 * @returns {Promise<SessionSwitch | undefined>} Set if another session was kept.
 */
export async function signIn(key, keepSession) {
  const headers = { authorization: `Bearer ${encodeURI(key.trim())}` };
  const path = keepSession ? "sign-in?keep-session" : "sign-in";
  const response = await fetchPagePath(path, { method: "POST", headers });
  return response.status === 200 ? { ...(await response.json()), key } : undefined;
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
 * Finds the session. Consumes the `#key=` of a sign-in link and the `#error=` of OpenID Connect.
 * @returns {Promise<{ signedIn: boolean, error: string, link?: SessionSwitch }>} `error` is "key"
 *   for a rejected key. `link` waits for the user's consent, because any website can open a link.
 */
export async function resumeSession() {
  const fragment = new URLSearchParams(location.hash.slice(1));
  history.replaceState(history.state, "", location.pathname + location.search);
  const key = fragment.get("key");
  let error = fragment.get("error") ?? "";
  let link;
  try {
    if (key) link = await retry(() => signIn(key, true));
  } catch {
    error = "key";
  }
  const { signedIn } = await (await retry(() => fetchPagePath("session"))).json();
  return { signedIn, error, link };
}

/**
 * Reloads if the nodes have another version or other addresses, unless a field has unsent text. It
 * checks only once a minute, because the nodes disagree during a rolling upgrade.
 * @param {() => boolean} [mayReload]
 */
export function reloadOnNewVersion(mayReload = () => true) {
  setInterval(async () => {
    const isOutdated = !import.meta.url.includes(nodeVersion) || (await nodes?.isOutdated());
    const writing = [...document.querySelectorAll("textarea")].some((field) => field.value);
    if (isOutdated && !writing && mayReload()) reloadPage();
  }, 60_000);
}

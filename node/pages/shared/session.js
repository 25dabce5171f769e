// Sign-in and upgrades of desk and wallboard.
import { fetchChecked, nodeVersion, retry } from "./api.js";

/** @param {string} path @param {RequestInit} [options] */
function fetchPagePath(path, options) {
  const signal = AbortSignal.timeout(10_000);
  return fetchChecked(`${location.pathname}/${path}`, { ...options, signal });
}

/** Exchanges an API key for the page's cookie. Throws an `ApiError`. @param {string} key */
export async function signIn(key) {
  const headers = { authorization: `Bearer ${encodeURI(key.trim())}` };
  await fetchPagePath("sign-in", { method: "POST", headers });
}

export async function signOut() {
  await fetchPagePath("sign-out", { method: "POST" });
}

/**
 * Finds the session. Consumes the `#key=` of a sign-in link and the `#error=` of OpenID Connect.
 * @returns {Promise<{ signedIn: boolean, error: string }>} `error` is "key" for a rejected key.
 */
export async function resumeSession() {
  const fragment = new URLSearchParams(location.hash.slice(1));
  history.replaceState(history.state, "", location.pathname + location.search);
  const key = fragment.get("key");
  let error = fragment.get("error") ?? "";
  if (key) await retry(() => signIn(key)).catch(() => (error = "key"));
  const { signedIn } = await (await retry(() => fetchPagePath("session"))).json();
  return { signedIn, error };
}

/**
 * Reloads if the nodes have another version, unless a field has unsent text. It checks only once a
 * minute, because the nodes disagree during a rolling upgrade.
 * @param {() => boolean} [mayReload]
 */
export function reloadOnNewVersion(mayReload = () => true) {
  setInterval(() => {
    const writing = [...document.querySelectorAll("textarea")].some((field) => field.value);
    if (!import.meta.url.includes(nodeVersion) && !writing && mayReload()) location.reload();
  }, 60_000);
}

// The surroundings of the chat: the loader on the website, the visitor's identity, the tab's memory.
import { signal } from "@preact/signals";
import { credentials, fetchChecked, retry } from "../shared/api.js";

/** @typedef {{ visitor?: string, queue?: string, pageUrl?: string, signOut?: boolean }} Context */
/**
 * The state that follows the visitor to the next page.
 * @typedef {object} Memory
 * @property {string} [person] The visitor that it belongs to; empty = unknown.
 * @property {boolean} [open]
 * @property {string} [chatId] The open chat that this tab has shown.
 * @property {string} [draft]
 * @property {string} [language] The language that the visitor chose.
 * @property {{ chatId?: string, text?: string, senderId?: string, sequence?: number }[]} [unsent]
 * @property {string[]} [files] The names of unsent files, which cannot follow.
 */

/** False if the chat is a page of its own, as behind the link in an email. */
export const isFramed = parent !== window;
export const open = signal(!isFramed);
/** Counts the visitor's clicks that opened the panel. */
export const openings = signal(0);
/** The website's token of the visitor. */
export const visitorToken = signal("");
/** @type {Context} */
export let context = {};

/** The tokens of single chats. They replace a cookie that is blocked, or on another device. */
const chatTokens = new Map();
/** The token of the newest chat. */
export let chatToken = readLink();
let isLeaving = false;

function readLink() {
  return (!isFramed && new URLSearchParams(location.hash.slice(1)).get("link")) || "";
}

/** Returns the id of the visitor. The node verifies the token. */
function readPerson(token = visitorToken.peek()) {
  try {
    return String(JSON.parse(atob(token.split(".")[1].replace(/-/g, "+").replace(/_/g, "/"))).sub);
  } catch {
    return readLink();
  }
}

/** Only the widget's origins may frame this page. @param {object} message */
export function postToSite(message) {
  if (isFramed) parent.postMessage(message, "*");
}

/** Returns the loader's answer. @param {"context" | "lock"} type @returns {Promise<Context>} */
export async function askSite(type) {
  if (!isFramed) return {};
  postToSite({ type });
  return new Promise((resolve) => {
    addEventListener("message", function receive({ source, data }) {
      if (source !== parent || data?.type !== type) return;
      removeEventListener("message", receive);
      resolve(data);
    });
  });
}

/** Stores the tab's memory, or deletes it. @param {Memory} [memory] */
export function remember(memory) {
  try {
    if (!memory) sessionStorage.removeItem(location.pathname);
    else if (!isLeaving)
      sessionStorage[location.pathname] = JSON.stringify({ ...memory, person: readPerson() });
  } catch {
    // Storage is blocked.
  }
}

/** Returns the tab's memory, unless it belongs to another visitor. @returns {Memory} */
function recall() {
  try {
    const memory = JSON.parse(sessionStorage[location.pathname]);
    if (!memory.person || memory.person === readPerson()) return memory;
  } catch {
    // Storage is blocked or empty.
  }
  remember();
  return {};
}

/** Ends this page, with all that it shows and has queued. */
function startAgain() {
  isLeaving = true;
  document.body.hidden = true;
  if (isFramed) postToSite({ type: "reload" });
  else location.reload();
}

/** Revokes the browser's identity, and deletes all that the widget has stored. */
async function signOut() {
  remember();
  await retry(() => fetchChecked(`${location.pathname}/sign-out`, { method: "POST" }));
  postToSite({ type: "signedOut" });
}

export async function forgetVisitor() {
  isLeaving = true;
  await signOut();
  startAgain();
}

/** Uses a token for one chat, and for the chats after it. @param {string} token */
export function useChatToken(chatId = "", token = chatToken) {
  if (!token) return;
  chatTokens.set(chatId, token);
  chatToken = token;
  if (readLink()) history.replaceState(null, "", `#link=${token}`);
}

/** @param {Context} next */
function applyContext(next) {
  const token = next.visitor ?? "";
  const person = readPerson();
  const nextPerson = readPerson(token);
  // A malformed token names nobody. The node rejects it.
  if (person && person !== nextPerson && (nextPerson || !token)) return startAgain();

  context = next;
  if (nextPerson || !person) visitorToken.value = token;
}

credentials.getHeaders = (chatId) => {
  const token = chatTokens.get(chatId) ?? chatToken;
  const visitor = visitorToken.peek();
  return {
    ...(visitor && { "meridian-visitor": visitor }),
    ...(token && { authorization: `Bearer ${token}` }),
  };
};
credentials.renew = async () => {
  const rejected = visitorToken.peek();
  await askSite("context");
  return !isLeaving && visitorToken.peek() !== rejected;
};

addEventListener("message", ({ source, data }) => {
  if (!isFramed || source !== parent) return;
  if (data?.type === "context") applyContext(data);
  if (data?.type !== "shown") return;
  open.value = data.open;
  if (data.open && data.focus) openings.value++;
});
addEventListener("hashchange", startAgain);
// A page from the browser's cache has missed all that happened since.
addEventListener("pageshow", ({ persisted }) => persisted && startAgain());

if ((await askSite("context")).signOut) await signOut();

/** The memory that the previous page left. */
export const memory = recall();

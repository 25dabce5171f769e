// The surroundings of the chat: the loader on the website, the visitor's identity, the tab's memory.
import { signal } from "@preact/signals";
import { credentials, fetchChecked, reloadPage, retry } from "../shared/api.js";
import { readBrowserToken, storeBrowserToken, updateBrowserToken } from "./token.js";

/**
 * The loader's description of the page.
 * @typedef {object} Context
 * @property {string} [visitor] The website's token.
 * @property {string} [queue]
 * @property {string} [language] The page's language; empty = none. The desk's preview omits it.
 * @property {string} [pageUrl]
 * @property {boolean} [wanted] True if the panel opens as soon as the frame is ready.
 * @property {boolean} [signOut] True if a sign-out is owed.
 * @property {string} [signOutTime] The time of the last sign-out in any tab.
 * @property {string} [bookmark] The last frame's place in this tab, from `postBookmark`.
 * @property {boolean} [isUsedTab] True if the visitor has used the chat in this tab and origin.
 * @property {boolean} [isNews] True if the frame has not asked.
 * @property {import("../invitation/card.js").Invitation} [invitation]
 */
/**
 * The state that follows the visitor to the next page.
 * @typedef {object} Memory
 * @property {string} [person] The visitor that it belongs to; empty = unknown.
 * @property {string} [signOutTime] The last sign-out before it.
 * @property {number} [pages] The length of the tab's history.
 * @property {boolean} [open]
 * @property {string} [chatId] The open chat that this tab has shown.
 * @property {number} [lastNumber] The newest entry of that chat.
 * @property {string} [draft]
 * @property {Context["invitation"]} [invitation]
 * @property {string} [language] The language that the visitor chose.
 * @property {{ chatId?: string, text?: string, senderId?: string, sequence?: number }[]} [unsent]
 * @property {string[]} [lost] The names of unsent files and texts that cannot follow.
 */

const COOKIE = "__Secure-memory";
/** A cookie holds 4 KiB, and Base64 adds a third. */
const COOKIE_BYTES_MAX = 3000;

/** False if the chat is a page of its own, as behind the link in an email. */
export const isFramed = parent !== window;
export const open = signal(!isFramed);
/** Counts the visitor's clicks that opened the panel. */
export const openings = signal(0);
/** Counts the events after which the thread may be outdated. */
export const wakeUps = signal(0);
/** The website's token of the visitor. */
export const visitorToken = signal("");
/** The language of the website's current page; empty = none. */
export const siteLanguage = signal(new URLSearchParams(location.search).get("language") ?? "");
/** @type {Context} */
export let context = {};

/** The tokens of the chats that an email's link has opened or begun. */
const chatTokens = new Map();
/** True if an email's link has opened this page. */
export const isLinked = !!readLink();
/** The token of the newest chat. */
export let chatToken = readLink();
let isLeaving = false;
let postedBookmark = "";

function readLink() {
  return (!isFramed && new URLSearchParams(location.hash.slice(1)).get("link")) || "";
}

/** Returns the id of the visitor. The node verifies the token. */
export function readPerson(token = visitorToken.peek()) {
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

/** Returns the loader's answer. @param {"context" | "lock" | "page"} type @returns {Promise<Context>} */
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

/** Returns the website's address. A router changes it without telling the loader. */
export async function findPageUrl() {
  return (await askSite("page")).pageUrl;
}

/** @param {Memory} [memory] */
const encode = (memory) => new TextEncoder().encode(JSON.stringify(memory));

/**
 * Hands the memory to the next page in a cookie, or deletes that. A frame keeps partitioned cookies
 * if the browser blocks its other storage, as private windows do.
 * @param {Memory} [memory]
 */
function writeCookie(memory) {
  let bytes = encode(memory);
  if (memory && bytes.length > COOKIE_BYTES_MAX) {
    // The next page names the texts that could not follow.
    const texts = [...(memory.unsent ?? []).map(({ text }) => text), memory.draft];
    const lost = texts.flatMap((text) => (text ? `${text.slice(0, 20)}…` : [])).slice(0, 5);
    bytes = encode({ ...memory, draft: "", unsent: [], lost });
  }

  const value = btoa(String.fromCharCode(...bytes));
  const scope = `path=${location.pathname}; secure; samesite=none; partitioned`;
  document.cookie = `${COOKIE}=${value}; max-age=${memory ? 600 : 0}; ${scope}`;
}

/** Returns the memory in the cookie, and deletes the cookie. @returns {Memory} */
function takeCookie() {
  const value = document.cookie.match(`(?:^|; )${COOKIE}=([^;]*)`)?.[1] ?? "";
  if (value) writeCookie();
  const bytes = Uint8Array.from(atob(value), (byte) => byte.charCodeAt(0));
  const memory = JSON.parse(new TextDecoder().decode(bytes));

  // All tabs share the cookie. Another tab takes over the texts alone.
  const isSameTab = context.isUsedTab || history.length > memory.pages;
  return isSameTab ? memory : { ...memory, open: false, chatId: undefined };
}

/**
 * Gives the loader the part of the memory that has no text. The memory itself is stored with this
 * node's origin, so the next page cannot read it if the node has died.
 * @param {Memory} [memory]
 */
function postBookmark(memory) {
  if (!memory && !postedBookmark && !context.bookmark) return;

  const { open, chatId, lastNumber, person, signOutTime } = memory ?? {};
  const node = location.origin;
  const bookmark = JSON.stringify({ node, open, chatId, lastNumber, person, signOutTime });
  if (bookmark !== postedBookmark) postToSite({ type: "bookmark", bookmark });
  postedBookmark = bookmark;
}

/** Returns true if a memory is that of the current visitor. @param {Memory} memory */
function isOwnMemory({ person, signOutTime }) {
  const isAfterSignOut = !context.signOutTime || signOutTime === context.signOutTime;
  return isAfterSignOut && (!person || person === readPerson());
}

/** Returns the place at which another node's frame has left this tab, if any. @returns {Memory} */
function readBookmark() {
  const { node, open, chatId, lastNumber, ...owner } = JSON.parse(context.bookmark ?? "{}");
  const isUsable = node && node !== location.origin && isOwnMemory(owner);
  return isUsable ? { open, chatId, lastNumber } : {};
}

/** Stores the tab's memory, or deletes it. @param {Memory} [state] */
export function remember(state, isPageEnding = false) {
  if (isLeaving && state) return;
  const { signOutTime } = context;
  const memory = state && { ...state, person: readPerson(), signOutTime, pages: history.length };
  postBookmark(memory);
  try {
    if (memory) sessionStorage[location.pathname] = JSON.stringify(memory);
    else sessionStorage.removeItem(location.pathname);
  } catch {
    if (memory && isPageEnding) writeCookie(memory);
  }
}

/** @returns {Memory} */
function readMemory() {
  try {
    return JSON.parse(sessionStorage[location.pathname] ?? "{}");
  } catch {
    return takeCookie();
  }
}

/** Returns the tab's memory, unless it belongs to another visitor. @returns {Memory} */
function recall() {
  try {
    const memory = readMemory();
    // A node that is new to this tab has an empty memory, and needs the bookmark.
    if (!memory.pages || isOwnMemory(memory)) return { ...memory, ...readBookmark() };
  } catch {
    // Nothing is stored.
  }
  remember();
  return {};
}

/** Ends this page, with all that it shows and has queued. */
export function startAgain() {
  isLeaving = true;
  document.body.hidden = true;
  if (isFramed) postToSite({ type: "reload" });
  else reloadPage();
}

/** Revokes the browser's identity, and deletes all that the widget has stored. */
async function signOut() {
  // Reading the memory deletes its cookie.
  recall();
  remember();
  await retry(() => fetchChecked(`${location.pathname}/sign-out`, { method: "POST" }));
  storeBrowserToken();
  postToSite({ type: "signedOut" });
}

export async function forgetVisitor() {
  isLeaving = true;
  await signOut();
  postToSite({ type: "cleared" });
  startAgain();
}

/** Uses a link's token for one chat, and for the chats after it. @param {string} token */
export function adoptChatToken(chatId = "", token = chatToken) {
  if (!token) return;
  chatTokens.set(chatId, token);
  chatToken = token;
  history.replaceState(null, "", `#link=${token}`);
}

/** @param {Context} next */
function applyContext(next) {
  const token = next.visitor ?? "";
  const person = readPerson();
  const nextPerson = readPerson(token);
  // A malformed token names nobody. The node rejects it.
  if (person && person !== nextPerson && (nextPerson || !token)) return startAgain();

  const isNew = next.isNews && (token !== visitorToken.peek() || next.queue !== context.queue);
  context = next;
  siteLanguage.value = next.language ?? siteLanguage.peek();
  if (nextPerson || !person) visitorToken.value = token;
  if (isNew) wakeUps.value++;
}

credentials.getHeaders = (chatId) => {
  const token = chatTokens.get(chatId) ?? (chatToken || readBrowserToken());
  const visitor = visitorToken.peek();
  return {
    ...(visitor && { "meridian-visitor": visitor }),
    ...(token && { authorization: `Bearer ${token}` }),
  };
};
credentials.update = (response, sent) => {
  // A late response must not bring back a token after the sign-out.
  if (!isLinked && !isLeaving) updateBrowserToken(response, "authorization" in sent);
};
credentials.renew = async (sent) => {
  const rejected = sent["meridian-visitor"] ?? "";
  await askSite("context");
  return !isLeaving && visitorToken.peek() !== rejected;
};

addEventListener("message", ({ source, data }) => {
  if (!isFramed || source !== parent) return;
  if (data?.type === "context") applyContext(data);
  if (data?.type !== "shown") return;
  const opens = data.open && !open.value;
  open.value = data.open;
  if (opens) wakeUps.value++;
  if (data.open && data.focus) openings.value++;
});
addEventListener("hashchange", startAgain);
// A page from the browser's cache has missed all that happened since.
addEventListener("pageshow", ({ persisted }) => persisted && startAgain());

if ((await askSite("context")).signOut) await signOut();

/** The memory that the previous page left. */
export const memory = recall();
/** The invitation that the visitor accepted, until their chat starts. */
export const invitation = signal(context.invitation ?? memory.invitation);
open.value ||= !!(context.wanted || memory.open);

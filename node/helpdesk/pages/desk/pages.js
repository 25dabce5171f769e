// The desk's pages and their addresses. The manager's pages load on demand from `manage/`.
import { batch, computed, signal, untracked, useSignal } from "@preact/signals";
import { h } from "preact";
import { useEffect } from "preact/hooks";
import { reloadPage } from "../shared/api.js";
import { tags } from "../shared/elements.js";
import { importWords } from "../shared/words.js";
import { openChat, selectedId } from "./chats.js";
import { renderButton } from "./controls.js";
import { renderEmpty } from "./kit/kit.js";
import { isSupervisor } from "./state.js";
import { loadStyles } from "./styles.js";
import { t } from "./text.js";

/** @import { FunctionComponent } from "preact" */
/** @import { Command } from "./controls.js" */
/** @typedef {Record<string, string>} Params The parameters of a page's address. */
/** @typedef {{ params: Params }} PageProps */

/**
 * @typedef {object} PageEntry
 * @property {string} [label] A page without one has no entry in the rail.
 * @property {string} [agentLabel] The label for agents, if it differs.
 * @property {import("./kit/kit.js").IconName} [icon]
 * @property {string} [key]
 * @property {boolean} [forAgents]
 */

/** The pages, by name. @type {Record<string, PageEntry>} */
const PAGES = {
  inbox: { label: t("page_inbox"), icon: "inbox", key: "M", forAgents: true },
  now: { label: t("page_now"), icon: "activity", key: "T" },
  team: { agentLabel: t("page_team"), icon: "users", key: "T", forAgents: true },
  reports: { label: t("page_reports"), icon: "chart-column" },
  quality: { label: t("page_quality"), agentLabel: t("myReviews"), icon: "star", forAgents: true },
  staffing: { label: t("page_staffing"), icon: "calendar-clock" },
  answers: { label: t("page_answers"), icon: "book-open" },
  people: { label: t("page_people"), icon: "users" },
  settings: { label: t("page_settings"), icon: "settings" },
};

const address = signal(location.hash);

/** @param {string} name */
function mayOpen(name) {
  return Object.hasOwn(PAGES, name) && (isSupervisor.value || PAGES[name].forAgents);
}

/**
 * The page that the address names, `#/NAME?PARAMS`, or else the person's first page.
 * @type {import("@preact/signals").ReadonlySignal<{ name: string, params: Params }>}
 */
export const currentPage = computed(() => {
  const [, name = "", query] = address.value.match(/^#\/(\w+)\??(.*)/) ?? [];
  if (!mayOpen(name)) return { name: isSupervisor.value ? "now" : "inbox", params: {} };
  return { name, params: Object.fromEntries(new URLSearchParams(query)) };
});

export const shownPage = computed(() => currentPage.value.name);

/** Returns a page's address, for a link. @param {string} name @param {Partial<Params>} [params] */
export function locatePage(name, params = {}) {
  const pairs = Object.entries(params).flatMap(([key, value]) => (value ? [[key, value]] : []));
  return `#/${name}${pairs.length ? "?" : ""}${new URLSearchParams(pairs)}`;
}

/** Returns the chat that the address names, or "". */
function findNamedChat() {
  const { name, params } = currentPage.value;
  return (name === "inbox" && params.chat) || "";
}

/** Shows the page and the chat of an address. @param {string} hash */
function showAddress(hash) {
  batch(() => {
    address.value = hash;
    if (findNamedChat() !== selectedId.value) openChat(findNamedChat());
  });
}

/** A page with unsaved work sets `ask`, which returns true if it takes over. @type {{ ask?: (leave: () => void) => boolean }} */
export const leaveGuard = {};

/**
 * Shows a page, or the first for "".
 * @param {string} name
 * @param {Partial<Params>} [params]
 * @param {{ replaces?: boolean }} [options] `replaces` adds no step for the Back button.
 */
export function openPage(name, params, { replaces = false } = {}) {
  // A visitor must not wait for that question.
  const mayAsk = name !== shownPage.peek() && !params?.chat;
  if (mayAsk && leaveGuard.ask?.(() => openPage(name, params))) return;

  const hash = name && locatePage(name, params);
  const url = location.pathname + location.search + hash;
  if (hash !== location.hash) history[replaces ? "replaceState" : "pushState"](null, "", url);
  showAddress(hash);
}

const readAddress = () => showAddress(location.hash);

/** Writes a newly selected chat into the address. @param {string} chat */
function recordSelection(chat) {
  if (chat === findNamedChat()) return;

  const { name, params } = currentPage.value;
  const kept = name === "inbox" ? params : {};
  openPage("inbox", { ...kept, chat, message: "" }, { replaces: !chat });
}

/** Keeps the address and the selected chat in step. Returns a function that ends this. */
export function followAddress() {
  readAddress();
  addEventListener("hashchange", readAddress);
  const unsubscribe = selectedId.subscribe((chat) => untracked(() => recordSelection(chat)));
  return () => {
    removeEventListener("hashchange", readAddress);
    unsubscribe();
  };
}

/** @returns {(Command & { name: string })[]} */
export function listPageCommands() {
  return Object.entries(PAGES).flatMap(([name, { icon, key, ...page }]) => {
    const label = (!isSupervisor.value && page.agentLabel) || page.label;
    return label && mayOpen(name) ? { name, label, icon, key, run: () => openPage(name) } : [];
  });
}

/** @param {string} name @returns {Promise<FunctionComponent<PageProps>>} */
async function loadPage(name) {
  const [module] = await Promise.all([
    import(`../manage/${name}/page.js`),
    loadStyles("manage.css"),
    loadStyles(`${name}/page.css`),
    // The page would ask for its texts only after its scripts have arrived.
    importWords("manage"),
  ]);
  return module.Page;
}

/** Moves the focus to the page's title. */
export function focusTitle() {
  const title = document.querySelector("h1");
  title?.setAttribute("tabindex", "-1");
  title?.focus();
}

/** @param {PageProps & { name: string }} props */
export function LazyPage({ name, params }) {
  const page = useSignal(/** @type {FunctionComponent<PageProps> | undefined} */ (undefined));
  const hasFailed = useSignal(false);
  useEffect(() => {
    loadPage(name).then(
      (loaded) => (page.value = loaded),
      () => (hasFailed.value = true),
    );
  }, []);
  useEffect(() => {
    // A link that led here is gone, and with it the focus.
    if (page.value && document.activeElement === document.body) focusTitle();
  }, [page.value]);
  if (page.value) return h(page.value, { params });

  // The files are gone after an upgrade, or if the page's own node has failed.
  const reload = renderButton({ label: t("tryAgain"), run: reloadPage });
  return tags.main(
    { class: "blank" },
    tags.h1({ class: "visually-hidden" }, PAGES[name].label ?? t("conversation")),
    hasFailed.value &&
      renderEmpty("cloud-off", t("unreachable"), { action: reload, isFailure: true }),
  );
}

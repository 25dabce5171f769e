// The manager's pages. Each loads on demand from its folder in `manage/`.
import { computed, signal, useSignal } from "@preact/signals";
import { h } from "preact";
import { useEffect } from "preact/hooks";
import { reloadPage } from "../shared/api.js";
import { tags } from "../shared/elements.js";
import { selected, selectedId } from "./chats.js";
import { renderButton } from "./controls.js";
import { isSupervisor } from "./state.js";
import { t } from "./text.js";

/** @import { FunctionComponent } from "preact" */
/** @import { Command } from "./controls.js" */
/** @typedef {Record<string, string>} Params The parameters of a page's address. */
/** @typedef {{ params: Params }} PageProps */

/**
 * The pages, by folder. A page without a label has no entry in the navigation.
 * @type {Record<string, { label?: string, agentLabel?: string, forAgents?: boolean }>}
 */
const PAGES = {
  history: { label: t("page_history"), agentLabel: t("page_history"), forAgents: true },
  reports: { label: t("page_reports") },
  quality: { label: t("page_quality"), agentLabel: t("myReviews"), forAgents: true },
  people: { label: t("page_people") },
  answers: { label: t("page_answers") },
  transcript: { forAgents: true },
};

const address = signal(location.hash);
addEventListener("hashchange", () => {
  selectedId.value = "";
  address.value = location.hash;
});

/** @param {string} name */
function mayOpen(name) {
  return Object.hasOwn(PAGES, name) && (isSupervisor.value || PAGES[name].forAgents);
}

/** The page that the address names: `#/NAME?PARAMS`. A selected chat covers it. */
export const currentPage = computed(() => {
  const [, name = "", query] = address.value.match(/^#\/(\w+)\??(.*)/) ?? [];
  if (!mayOpen(name)) return;
  return { name, params: Object.fromEntries(new URLSearchParams(query)) };
});

/** Returns a page's address, for a link. @param {string} name @param {Partial<Params>} [params] */
export function locatePage(name, params = {}) {
  const pairs = Object.entries(params).flatMap(([key, value]) => (value ? [[key, value]] : []));
  return `#/${name}${pairs.length ? "?" : ""}${new URLSearchParams(pairs)}`;
}

/** Shows a page, or none for "". @param {string} name @param {Partial<Params>} [params] */
export function openPage(name, params) {
  const hash = name && locatePage(name, params);
  if (hash !== location.hash) {
    history.pushState(null, "", location.pathname + location.search + hash);
  }
  selectedId.value = "";
  address.value = hash;
}

/** @returns {Command[]} */
export function listPageCommands() {
  return Object.entries(PAGES).flatMap(([name, page]) => {
    const label = isSupervisor.value ? page.label : page.agentLabel;
    const pressed = !selected.value && currentPage.value?.name === name;
    return label && mayOpen(name) ? { label, pressed, run: () => openPage(name) } : [];
  });
}

/** Adds a style sheet. @param {string} path Relative to `manage/`. */
export function loadStyle(path) {
  const href = new URL(`../manage/${path}`, import.meta.url).href;
  if (document.querySelector(`link[href="${href}"]`)) return;
  return new Promise((onload, onerror) => {
    const properties = { rel: "stylesheet", href, onload, onerror };
    document.head.append(Object.assign(document.createElement("link"), properties));
  });
}

/** @param {string} name @returns {Promise<FunctionComponent<PageProps>>} */
async function loadPage(name) {
  const [module] = await Promise.all([
    import(`../manage/${name}/page.js`),
    loadStyle("manage.css"),
    loadStyle(`${name}/page.css`),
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
    { class: "screen" },
    tags.h1({ class: "visually-hidden" }, PAGES[name].label ?? t("conversation")),
    tags.div({ class: "stack" }, hasFailed.value ? [t("unreachable"), reload] : t("connecting")),
  );
}

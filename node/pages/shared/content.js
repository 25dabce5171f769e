// Renders the content of messages, for the widget and the desk.
import { signal, useSignal } from "@preact/signals";
import { h } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { fetchChecked, locate } from "./api.js";
import { tags } from "./elements.js";
import { locale } from "./words.js";

/** @import { ComponentChildren } from "preact" */
/**
 * @typedef {import("./words.js").Translate<Record<
 *   "showMore" | "showLess" | "quotedText" | "removed" | "fileBlocked" | "original" |
 *   "untranslated", unknown>>} Translate
 */
/** @typedef {Pick<Api.ConversationEntry, "text" | "attachment" | "removed" | "translation" | "channelMarks"> & { quotedText?: string }} Content */
/**
 * @typedef {object} Context
 * @property {Translate} t
 * @property {string} [fileUrl] The address of the message's attachment.
 * @property {string} [sentLabel] For the reader's own side: the label of the translation.
 * @property {(error: unknown) => void} [onError] Reports a failed download.
 */

const { a, bdi, button, details, img, p, summary } = tags;

/** A longer text is folded. Until it is unfolded, only its first addresses are links. */
const FOLD = { characters: 1200, lines: 20, links: 12 };

/** Removes the marks that reorder the text after them: overrides, embeddings and isolates. */
export const stripDirection = (text = "") => text.replace(/[\u202a-\u202e\u2066-\u2069]/g, "");

/** Returns true for the pictures that every browser shows, and that cannot hold scripts. */
export const isPicture = (mediaType = "") => /^image\/(png|jpeg|gif|webp|avif)$/.test(mediaType);

/** @param {number} bytes */
export function formatSize(bytes) {
  const isLarge = bytes >= 1e6;
  const value = isLarge ? Math.floor(bytes / 1e5) / 10 : Math.ceil(bytes / 1000);
  return value.toLocaleString(locale, { style: "unit", unit: isLarge ? "megabyte" : "kilobyte" });
}

/** The library that finds links. It is large, so it loads with the first address. */
const linkify = signal(/** @type {typeof import("linkifyjs") | undefined} */ (undefined));

/** @param {string} text */
function findLinks(text) {
  if (!/https?:\/\/|www\./i.test(text)) return [];

  if (!linkify.value) {
    import(locate(new URL("../vendor/linkify.mjs", import.meta.url).pathname)).then(
      (library) => (linkify.value = library),
      () => {},
    );
  }
  const links = linkify.value?.find(text, "url", { defaultProtocol: "https" }) ?? [];
  return links.filter(({ value, href, end }) => {
    // Without a scheme, the library ends a host at the last top-level domain that it knows.
    const isWhole = !/^\.\p{L}/u.test(text.slice(end, end + 2));
    return isWhole && /^(https?:\/\/|www\.)/i.test(value) && URL.canParse(href);
  });
}

/** Shows the real host if a user name or look-alike letters disguise it. */
function renderLink(/** @type {{ value: string, href: string }} */ { value, href }) {
  const url = Object.assign(new URL(href), { username: "", password: "" });
  const writtenHost = value.replace(/^https?:\/\//i, "").split(/[/?#]/)[0];
  const label = writtenHost.toLowerCase() === url.host ? value : url.href;
  return a({ href: url.href, dir: "ltr", target: "_blank", rel: "noreferrer" }, label);
}

/** Turns the web addresses in a text into links. One that touches a cut stays text. */
export function renderLinks(/** @type {string} */ written, isCut = false) {
  const text = stripDirection(written);
  const linkable = isCut ? text.slice(0, Math.max(0, text.search(/\s\S*$/))) : text;

  const parts = [];
  let position = 0;
  for (const link of findLinks(linkable).slice(0, isCut ? FOLD.links : Infinity)) {
    parts.push(text.slice(position, link.start), renderLink(link));
    position = link.end;
  }
  return [...parts, text.slice(position)];
}

/** @param {{ text: string, t: Translate, scale?: number }} props `scale` moves the fold. */
export function Text({ text, t, scale = 1 }) {
  const isOpen = useSignal(false);
  const head = text
    .slice(0, FOLD.characters * scale)
    .replace(/[\ud800-\udbff]$/, "")
    .split("\n", FOLD.lines * scale)
    .join("\n");
  const isLong = head.length < text.length;
  const isCut = !isOpen.value && isLong;
  const toggle = () => (isOpen.value = !isOpen.value);
  return [
    p({ class: "text" }, renderLinks(isCut ? head : text, isCut), isCut && " …"),
    isLong &&
      button(
        { type: "button", class: "unfold", "aria-expanded": !isCut, onClick: toggle },
        t(isCut ? "showMore" : "showLess"),
      ),
  ];
}

/** Returns a local address of a file. A plain link would lack the page's headers. */
async function fetchFile(/** @type {string} */ url) {
  const response = await fetchChecked(url);
  return URL.createObjectURL(await response.blob());
}

/** @param {string} url @param {string} name */
async function saveFile(url, name) {
  const href = await fetchFile(url);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Loads a picture once it scrolls into view. @param {{ url: string }} props */
function Picture({ url }) {
  const src = useSignal(/** @type {string | undefined} */ (undefined));
  const hasFailed = useSignal(false);
  const ref = useRef(/** @type {HTMLImageElement | null} */ (null));
  const onError = () => (hasFailed.value = true);
  useEffect(() => {
    const observer = new IntersectionObserver((changes) => {
      if (!changes.some((change) => change.isIntersecting)) return;
      observer.disconnect();
      fetchFile(url).then((local) => (src.value = local), onError);
    });
    if (ref.current) observer.observe(ref.current);
    return () => {
      observer.disconnect();
      URL.revokeObjectURL(src.peek() ?? "");
    };
  }, [url]);
  return !hasFailed.value && img({ ref, class: "preview", src: src.value, alt: "", onError });
}

/** @param {Content} content @param {Context} context */
function renderFile({ attachment }, { t, fileUrl = "", onError }) {
  if (!attachment) return;
  const name = stripDirection(attachment.name);
  if (attachment.verdict === "SCAN_VERDICT_BLOCKED") return p({}, t("fileBlocked", { name }));

  /** @param {MouseEvent} event */
  function onClick(event) {
    event.preventDefault();
    saveFile(fileUrl, name).catch(onError);
  }
  return p(
    { class: "file" },
    a(
      { href: locate(fileUrl), download: name, onClick },
      isPicture(attachment.mediaType) && h(Picture, { url: fileUrl }),
      bdi({}, name),
    ),
    ` · ${formatSize(attachment.size ?? 0)}`,
  );
}

/** Renders a text in the reader's language, above its other form. @param {Content} content @param {Context} context */
function renderText({ text, translation }, { t, sentLabel }) {
  if (!text) return;
  const translated = translation?.text ?? text;
  const [first, second] = sentLabel ? [text, translated] : [translated, text];
  return [
    h(Text, { text: first, t }),
    translation?.failed && p({ class: "quote" }, t("untranslated")),
    first !== second &&
      details(
        { class: "quote", open: true },
        summary({}, sentLabel || t("original")),
        h(Text, { text: second, t }),
      ),
  ];
}

/**
 * The renderer of each type of content, in the order of display.
 * @type {Record<string, (content: Content, context: Context) => ComponentChildren>}
 */
const RENDERERS = {
  file: renderFile,
  text: renderText,
  quote: ({ quotedText: text, channelMarks }, { t }) =>
    text &&
    details(
      { class: "quote", open: Boolean(channelMarks) },
      summary({}, t("quotedText")),
      h(Text, { text, t }),
    ),
};

/** @param {Content} content @param {Context} context */
export function renderContent(content, context) {
  if (content.removed) return p({ class: "text" }, context.t("removed"));
  return Object.values(RENDERERS).map((render) => render(content, context));
}

/** @param {number} ms */
const findMidnight = (ms) => new Date(ms).setHours(0, 0, 0, 0);

/** Names a day: "Today", "Yesterday" or its date. @param {number} ms @param {number} now */
export function formatDay(ms, now) {
  const days = Math.round((findMidnight(ms) - findMidnight(now)) / 86_400_000);
  if (Math.abs(days) <= 1) {
    const word = new Intl.RelativeTimeFormat(locale, { numeric: "auto" }).format(days, "day");
    return word[0].toLocaleUpperCase(locale) + word.slice(1);
  }

  const date = new Date(ms);
  const year = date.getFullYear() === new Date(now).getFullYear() ? undefined : "numeric";
  return date.toLocaleDateString(locale, { weekday: "long", day: "numeric", month: "long", year });
}

/**
 * Renders the date above an entry, unless the entry before it has the same date.
 * @param {number} ms
 * @param {number} previousMs 0 for the first entry.
 * @param {number} now
 */
export function renderDate(ms, previousMs, now) {
  if (findMidnight(ms) === findMidnight(previousMs)) return;
  return p({ key: `date-${ms}`, class: "date" }, formatDay(ms, now));
}

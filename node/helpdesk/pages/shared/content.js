// Renders the content of messages, for the widget and the desk.
import { signal, useSignal } from "@preact/signals";
import { h } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { fetchChecked, locate } from "./api.js";
import { locateAsset } from "./assets.js";
import { tags } from "./elements.js";
import { locale } from "./words.js";

/** @import { ComponentChildren } from "preact" */
/**
 * @typedef {import("./words.js").Translate<Record<
 *   "showMore" | "showLess" | "quotedText" | "removed" | "fileBlocked" | "original" |
 *   "untranslated", unknown>>} Translate
 */
/** @typedef {Pick<Api.ConversationEntry, "text" | "spans" | "attachment" | "removed" | "translation" | "channelMarks"> & { quotedText?: string }} Content */
/**
 * @typedef {object} Context
 * @property {Translate} t
 * @property {string} [fileUrl] The address of the message's attachment.
 * @property {ComponentChildren} [fileIcons] The decoration of a file's card.
 * @property {string} [sentLabel] For the reader's own side: the label of the translation.
 * @property {(error: unknown) => void} [onError] Reports a failed download.
 */

const { a, bdi, button, details, div, img, p, span, summary } = tags;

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
const linkify = signal(/** @type {typeof import("./linkify.js") | undefined} */ (undefined));

/** Returns true for a valid URL. Safari lacks `URL.canParse` before 17. @param {string} text */
export function isUrl(text) {
  try {
    return !!new URL(text);
  } catch {
    return false;
  }
}

/** @param {string} text */
function findLinks(text) {
  if (!/https?:\/\/|www\./i.test(text)) return [];

  if (!linkify.value) {
    import(locate(locateAsset("shared/linkify.js"))).then(
      (library) => (linkify.value = library),
      () => {},
    );
  }
  const links = linkify.value?.find(text, "url", { defaultProtocol: "https" }) ?? [];
  return links.filter(({ value, href, end }) => {
    // Without a scheme, the library ends a host at the last top-level domain that it knows.
    const isWhole = !/^\.\p{L}/u.test(text.slice(end, end + 2));
    return isWhole && /^(https?:\/\/|www\.)/i.test(value) && isUrl(href);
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

/** The element for each style of a span. @type {Partial<Record<Api.SpanStyle, "div">>} */
const STYLE_TAGS = /** @type {any} */ ({
  SPAN_STYLE_BOLD: "strong",
  SPAN_STYLE_ITALIC: "em",
  SPAN_STYLE_STRIKETHROUGH: "s",
  SPAN_STYLE_CODE: "code",
  SPAN_STYLE_CODE_BLOCK: "pre",
  SPAN_STYLE_QUOTE: "blockquote",
  SPAN_STYLE_BULLET_LIST: "ul",
  SPAN_STYLE_NUMBERED_LIST: "ol",
  SPAN_STYLE_LIST_ITEM: "li",
});

/** @param {Api.TextSpan} span @param {string} words @param {ComponentChildren[]} children */
function renderSpan({ style = "SPAN_STYLE_UNSPECIFIED", url = "" }, words, children) {
  if (style === "SPAN_STYLE_MARKER") return;
  if (style === "SPAN_STYLE_LINK" && /^(https?|mailto|tel):/i.test(url))
    return a({ href: url, title: url, target: "_blank", rel: "noreferrer" }, children);

  const tag = STYLE_TAGS[style];
  // An item keeps the number that its author gave it.
  const value = (style === "SPAN_STYLE_LIST_ITEM" && words.match(/^[\s>]*(\d+)/)?.[1]) || undefined;
  const dir = /LIST$|QUOTE|CODE/.test(style) ? "auto" : undefined;
  return tag ? tags[tag](/** @type {{}} */ ({ dir, value }), children) : children;
}

/**
 * Builds the elements of a formatted text. The text may be cut, so spans may reach beyond it.
 * @param {string} text
 * @param {Api.TextSpan[]} spans
 * @param {boolean} isCut
 */
function renderSpans(text, spans, isCut) {
  let next = 0;

  /** @param {number} from @param {number} to @param {boolean} mayLink */
  function renderWords(from, to, mayLink) {
    const words = text.slice(from, to);
    return mayLink ? renderLinks(words, isCut && to === text.length) : stripDirection(words);
  }

  /** @param {number} from @param {number} to @param {boolean} mayLink */
  function renderRange(from, to, mayLink) {
    /** @type {ComponentChildren[]} */
    const parts = [];
    while (next < spans.length && (spans[next].start ?? 0) < to) {
      const span = spans[next++];
      const { start = 0, end = 0, style = "" } = span;
      const last = Math.min(end, to);
      const children = renderRange(start, last, mayLink && !/CODE|LINK|MARKER/.test(style));
      parts.push(renderWords(from, start, mayLink));
      parts.push(renderSpan(span, text.slice(start, last), children));
      from = last;
    }
    return [...parts, renderWords(from, to, mayLink)];
  }
  return renderRange(0, text.length, true);
}

/**
 * Shows a text, which is folded if it is long. `scale` moves the fold.
 * @param {{ text: string, spans?: Api.TextSpan[], t: Translate, scale?: number }} props
 */
export function Text({ text, spans = [], t, scale = 1 }) {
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
    div({ class: "text" }, renderSpans(isCut ? head : text, spans, isCut), isCut && " …"),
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
function renderFile({ attachment }, { t, fileUrl = "", fileIcons, onError }) {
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
    span({ class: "file-dot" }, " · "),
    span(
      { class: "file-size", "data-type": name.match(/\.(\w{1,5})$/)?.[1] },
      formatSize(attachment.size ?? 0),
    ),
    fileIcons,
  );
}

/** Renders a text in the reader's language, above its other form. @param {Content} content @param {Context} context */
function renderText({ text, spans, translation }, { t, sentLabel }) {
  if (!text) return;
  const original = { text, spans, t };
  const translated = translation?.text &&
    translation.text !== text && { text: translation.text, t };
  const [first, second] =
    translated && !sentLabel ? [translated, original] : [original, translated];
  return [
    h(Text, first),
    translation?.failed && p({ class: "quote" }, t("untranslated")),
    second &&
      details(
        { class: "quote", open: true },
        summary({}, sentLabel || t("original")),
        h(Text, second),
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

// The layout of the chat: header, thread and message field.
import { effect } from "@preact/signals";
import { h, render } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { hasNewVersion } from "../shared/api.js";
import {
  acceptDrops,
  isComposing,
  renderDraftStatus,
  renderMessageField,
} from "../shared/composer.js";
import { ErrorBoundary, tags } from "../shared/elements.js";
import { applyBrand } from "./brand.js";
import { drawOutage, drawView } from "./cards.js";
import { askFullHeight, followHeight, isCompact } from "./height.js";
import { drawFace, drawIcon, drawPicture } from "./parts.js";
import { draft, isReloadUnsafe, sendDraft } from "./sending.js";
import {
  context,
  isFramed,
  memory,
  open,
  openings,
  postToSite,
  siteLanguage,
  startAgain,
} from "./site.js";
import {
  chat,
  current,
  ended,
  fileOptions,
  isBlocked,
  isInLine,
  isOutage,
  isTeamAway,
  notice,
  offline,
  outlook,
  refresh,
  report,
  shownChats,
  unread,
  view,
  waitsForTeam,
} from "./state.js";
import { drawThread, nameAuthor } from "./thread.js";
import { branding, panel, t } from "./words.js";

const { bdi, button, div, footer, h1, header, main, p } = tags;

/** The panel opens without its settings if they take longer than this. */
const SETTINGS_MS = 3000;
/** The nodes disagree during a rolling upgrade, so the version is checked rarely. */
const VERSION_CHECK_MS = 60_000;

const goBack = () => (view.value = "chat");

/** Minimises the panel. A message that arrives before the loader confirms it stays unread. */
function close() {
  if (!isFramed) return;
  open.value = false;
  postToSite({ type: "close" });
}

function focusField() {
  const field = document.querySelector(
    view.value === "chat" ? "footer textarea" : "main :is(textarea, input, button)",
  );
  // A panel that has followed from the previous page leaves the focus to the website.
  const mayFocus =
    open.value &&
    (openings.value || (document.hasFocus() && navigator.userActivation.hasBeenActive));
  if (mayFocus && field instanceof HTMLElement) field.focus();
}

/**
 * @param {Parameters<typeof t>[0]} name
 * @param {import("./parts.js").IconName} shape
 * @param {() => void} onClick
 */
function drawTool(name, shape, onClick, style = "") {
  return button(
    { key: name, class: `tool ${style}`, "aria-label": t(name), title: t(name), onClick },
    drawIcon(shape),
  );
}

function describePhase() {
  const { phase, snoozed, leftOpen } = chat.value;
  if (!phase) return isTeamAway.value && !outlook.value.botAvailable && t("away");
  if (ended.value) return t("ended");
  if (phase === "CHAT_PHASE_PENDING" && !snoozed && !leftOpen) return t("yourTurn");

  return t(isInLine.value && !waitsForTeam.value ? "inLine" : "received");
}

function drawHeader() {
  const { phase, agentName: name = "", agentIsBot, agentPictureUrl } = chat.value;
  const title = branding.value.title ?? t("chat");
  const active = phase === "CHAT_PHASE_ACTIVE";
  /** @type {Api.Author} */
  const agent = {
    name,
    role: agentIsBot ? "AUTHOR_ROLE_BOT" : undefined,
    pictureUrl: agentPictureUrl,
  };
  const typist = !offline.value && current.value?.store.activity.value.typing?.[0];
  const status = active ? title : describePhase();
  return header(
    {},
    active ? drawFace(agent) : drawPicture("logo", branding.value.logo),
    div(
      {},
      h1({}, bdi({}, active ? nameAuthor(agent) : title)),
      p({ role: "status" }, typist ? t("typing", { name: nameAuthor(typist) }) : status),
    ),
    view.value === "chat"
      ? drawTool("menu", "ellipsis", () => (view.value = "menu"))
      : drawTool("back", "arrow-left", goBack, "mirrored"),
    isFramed && drawTool("close", "chevron-down", close),
  );
}

function send() {
  document.querySelector("main")?.scrollTo(0, 0);
  document.querySelector("footer")?.querySelector("textarea")?.focus();
  sendDraft();
}

function reportTyping() {
  if (chat.value.phase === "CHAT_PHASE_ACTIVE") current.value?.store.setTyping();
}

function Composer() {
  const props = {
    key: "field",
    "aria-label": t("message"),
    placeholder: t(ended.value ? "writeAgain" : "write"),
    rows: 1,
  };
  return footer(
    {},
    renderDraftStatus(draft),
    div(
      { class: "composer" },
      renderMessageField(draft, { onSend: send, onType: reportTyping }, props),
      !!fileOptions.value.maxAttachmentBytes &&
        !isOutage.value &&
        drawTool("attach", "paperclip", () => draft.chooseFiles()),
      drawTool("send", "arrow-up", send, draft.isEmpty ? "idle" : "primary"),
    ),
  );
}

function Widget() {
  useLayoutEffect(focusField, [openings.value, view.value, chat.value.surveyAnswered]);
  useLayoutEffect(followHeight);
  const form = !isFramed ? "alone" : isCompact.value ? "compact" : "";
  const chatting = view.value === "chat";
  const isReconnecting = offline.value && !(chatting && isOutage.value);
  return div(
    { class: `widget ${form}`, ...acceptDrops(draft) },
    drawHeader(),
    main(
      {
        tabIndex: 0,
        class: chatting && (shownChats.value.length || isOutage.value) ? "thread" : "",
      },
      div({ key: view.value }, chatting && drawThread(), drawView(), chatting && drawOutage()),
    ),
    p({ role: "status", class: "notice" }, notice.value || (isReconnecting && t("offline"))),
    // A draft stays in sight, so that its writer can copy it.
    chatting && !(isBlocked.value && draft.isEmpty) && h(Composer, {}),
  );
}

/**
 * Replaces a widget that has failed to render. The visitor can still copy their draft.
 * @param {import("../shared/elements.js").FailureProps} props
 */
function Failure({ retry }) {
  useLayoutEffect(askFullHeight, []);

  function onClick() {
    goBack();
    if (isReloadUnsafe()) retry();
    else startAgain();
  }

  const field = renderMessageField(draft, {}, { "aria-label": t("message"), readOnly: true });
  return div(
    { class: isFramed ? "widget" : "widget alone" },
    header({}, div({}, h1({}, t("chat"))), isFramed && drawTool("close", "chevron-down", close)),
    main(
      { class: "failure" },
      p({ role: "alert" }, t("failed")),
      button({ class: "primary", onClick }, t("resend")),
    ),
    !draft.isEmpty && footer({}, renderDraftStatus(draft), div({ class: "composer" }, field)),
  );
}

function checkSettings() {
  if (context.queue || panel.value?.texts)
    import("./settings-check.js").then((module) => module.checkSettings());
}

/** Loads the nodes' version of the pages, unless the visitor is using the chat or has unsent text. */
function reloadIfOutdated() {
  if (!hasNewVersion.value || document.hasFocus() || isReloadUnsafe()) return;
  const fields = /** @type {NodeListOf<HTMLInputElement>} */ (
    document.querySelectorAll("input, textarea")
  );
  if (![...fields].some((field) => field.value)) startAgain();
}

// The texts follow a website that changes its language without a page load.
siteLanguage.subscribe((language) => {
  const loaded = new URLSearchParams(location.search).get("language") ?? "";
  if (language !== loaded && !isReloadUnsafe()) startAgain();
});
setInterval(reloadIfOutdated, VERSION_CHECK_MS);
addEventListener("keydown", (event) => {
  if (event.key === "Escape" && !isComposing(event)) (view.value === "chat" ? close : goBack)();
});
effect(() => {
  const { color, title = t("chat") } = branding.value;
  applyBrand(color);
  document.title = unread.value ? `(${unread.value}) ${title}` : title;
  postToSite({ type: "unread", count: unread.value });
});
render(h(ErrorBoundary, { failure: Failure }, h(Widget, {})), document.body);

const loaded = refresh().then(checkSettings, (error) => {
  console.warn(`Meridian chat: ${error.message}`);
  report(error);
});
const timeout = new Promise((resolve) => setTimeout(resolve, SETTINGS_MS));
// The parts that load on demand import this module, and Safari fails them while it awaits.
Promise.race([loaded, timeout]).then(() => postToSite({ type: "ready", open: memory.open }));

// The messages and events of the conversation.
import { fetchChecked } from "../shared/api.js";
import { linkify, tags } from "../shared/elements.js";
import { parseTimestamp } from "../shared/time.js";
import { formatTime, formatUnit } from "../shared/words.js";
import {
  chat,
  conversation,
  draft,
  firstTexts,
  isMine,
  isRunning,
  offline,
  report,
  sendDraft,
  t,
} from "./state.js";

const { a, bdi, button, div, p, small } = tags;

/** @param {Api.Author} [author] */
export function nameAuthor({ name = t("supervisor"), role } = {}) {
  return role === "AUTHOR_ROLE_BOT" ? t("bot", { name }) : name;
}

/**
 * Saves a link's file. A plain download fails in a frame on another site.
 * @param {import("preact").TargetedMouseEvent<HTMLAnchorElement>} event
 */
async function saveFile(event) {
  event.preventDefault();
  const { href, download } = event.currentTarget;
  try {
    const url = URL.createObjectURL(await (await fetchChecked(href, {})).blob());
    Object.assign(document.createElement("a"), { href: url, download }).click();
    setTimeout(() => URL.revokeObjectURL(url), 60_000);
  } catch (error) {
    report(error);
  }
}

/** @param {Api.ConversationEntry} entry */
function drawContent({ number = 0, text = "", attachment, removed }) {
  if (removed) return t("removed");
  if (!attachment) return linkify(text);
  const { name = "", size = 0, verdict } = attachment;
  const href = conversation.value?.locateAttachment({ number });
  const file =
    verdict === "SCAN_VERDICT_BLOCKED"
      ? t("blocked", { name })
      : [
          a({ href, download: name, onClick: saveFile }, name),
          ` · ${formatUnit(Math.ceil(size / 1000), "kilobyte")}`,
        ];
  return [file, "\n", linkify(text)];
}

/** @param {Api.ConversationEntry} entry @param {number} index @param {Api.ConversationEntry[]} all */
function drawEntry(entry, index, all) {
  const { number: key = 0, kind, author } = entry;
  const mine = isMine(entry);
  const name = mine ? t("you") : nameAuthor(author);
  const time = formatTime(parseTimestamp(entry.createdAt));
  if (kind !== "ENTRY_KIND_MESSAGE") {
    const event = /** @type {const} */ ({
      ENTRY_KIND_JOINED: "joined",
      ENTRY_KIND_LEFT: "left",
      ENTRY_KIND_HANDED_OVER: "handedOver",
      ENTRY_KIND_IDLE_WARNING: "idle",
    })[String(kind)];
    return event && small({ key, class: "event" }, t(event, { name, time }));
  }
  const next = all[index + 1];
  const continued =
    next?.kind === kind && next.author?.name === author?.name && isMine(next) === mine;
  const seen = mine && key <= Number(conversation.value?.activity.value.agentReadNumber);
  const remove = () => conversation.value?.remove(key).catch(report);
  return div(
    { key, class: mine ? "message mine" : "message" },
    bdi({ class: "visually-hidden" }, name),
    p({ dir: "auto", class: entry.removed ? "outlined" : "" }, drawContent(entry)),
    mine &&
      !entry.removed &&
      isRunning(chat.value) &&
      button(
        { class: "plain remove", "aria-label": t("remove"), title: t("remove"), onClick: remove },
        "×",
      ),
    !continued &&
      small(
        { "aria-live": "off" },
        !mine && [bdi({}, name), " · "],
        time,
        seen && ` · ${t("seen")}`,
      ),
  );
}

/** @param {import("../shared/conversation.js").Unsent} unsent */
function drawUnsent(unsent) {
  const { message, state } = unsent;
  function resend() {
    if (isRunning(chat.value)) return conversation.value?.resend(unsent);
    draft.value = `${message.text ?? ""}\n${draft.value}`;
    sendDraft();
  }
  return div(
    { class: "message mine" },
    p({ dir: "auto", class: "outlined" }, message.text ?? t("file")),
    state === "failed"
      ? button({ class: "plain", onClick: resend }, t("resend"))
      : small({}, t(offline.value || state === "delayed" ? "delayed" : "sending")),
  );
}

export function drawThread() {
  const store = conversation.value;
  return [
    Number(store?.messages.first) > 1 &&
      button({ onClick: () => store?.loadOlder().catch(report) }, t("older")),
    div({ role: "log" }, store?.messages.entries.value.map(drawEntry)),
    store?.unsent.value.map(drawUnsent),
    firstTexts.value.map((text) =>
      drawUnsent({ message: { text }, internal: false, state: "sending" }),
    ),
  ];
}

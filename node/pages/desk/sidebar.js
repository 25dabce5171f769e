// The offers and the list of chats.
import { h } from "preact";
import { stripDirection } from "../shared/content.js";
import { tags } from "../shared/elements.js";
import { queueName } from "../shared/names.js";
import { parseDuration, parseTimestamp } from "../shared/time.js";
import { formatWait } from "../shared/wait.js";
import { formatDuration } from "../shared/words.js";
import {
  GROUPS,
  isFromVisitor,
  isMe,
  isMessage,
  nameChannel,
  nameContact,
  namePhase,
  nameVisitor,
  selected,
  selectedId,
  sortedChats,
} from "./chats.js";
import { now } from "./clock.js";
import { findHomeCommand, listOfferCommands } from "./commands.js";
import { renderButton } from "./controls.js";
import { LocalTime } from "./details.js";
import { currentPage, listPageCommands } from "./pages.js";
import { announcement, findQueue, isNarrow } from "./state.js";
import {
  describeTranslation,
  formatLanguage,
  formatMoment,
  formatNumber,
  joinParts,
  t,
} from "./text.js";
import { describeDelivery, nameAuthor } from "./thread.js";
import { nameOffer, offers, openPendingChat, pendingChats } from "./work.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { DeskOffer } from "./work.js" */

const { article, bdi, button, circle, div, h2, nav, p, section, span, strong, svg } = tags;

/** A visitor's wait for an answer turns amber, and then coral. */
const ANSWER_SOON_MS = 120_000;
const ANSWER_NOW_MS = 300_000;

/** Returns the start of a message, in the agent's language. @param {Api.ConversationEntry} entry */
function excerptMessage(entry) {
  const translated = isFromVisitor(entry) && entry.translation?.text;
  return stripDirection((translated || entry.text || entry.attachment?.name)?.slice(0, 200));
}

/**
 * Lists the news since an offer's topic: the visitor's last unanswered messages, or else the last
 * answer. A bot's messages and the clicks on its buttons do not count.
 * @param {DeskOffer} offer
 */
function listNews({ chat, conversation }) {
  const written = conversation.messages.entries.value.filter(
    (entry) => isMessage(entry) && !entry.choiceId && entry.author?.role !== "AUTHOR_ROLE_BOT",
  );
  const last = written.at(-1);
  if (last && !isFromVisitor(last)) {
    const text = excerptMessage(last);
    const name = nameAuthor({ name: "" }, last.author);
    return [isMe(last.author) ? t("youWrote", { text }) : t("colleagueWrote", { name, text })];
  }

  return written
    .slice(written.findLastIndex((entry) => !isFromVisitor(entry)) + 1)
    .filter(({ number, translation }) => number !== 1 || !chat.topic || translation?.text)
    .slice(-2)
    .map(excerptMessage);
}

/** Shows an offer's news below its topic, or the topic alone. @param {DeskOffer} offer */
function renderOfferText(offer) {
  const topic = stripDirection(offer.chat.topic);
  const news = listNews(offer);
  if (!news.length) return p({ class: "excerpt topic", dir: "auto" }, topic);

  return div(
    {},
    p({ class: "clipped soft", dir: "auto" }, topic),
    news.map((text) => p({ class: "excerpt topic", dir: "auto" }, text)),
  );
}

/** @param {DeskOffer} offer */
function renderRing({ chat, expiresAt }) {
  const totalMs = parseDuration(findQueue(chat.queueId)?.offerTimeout) || Infinity;
  const leftMs = Math.min(totalMs, Math.max(0, parseTimestamp(expiresAt) - now.value));
  const shape = { cx: 20, cy: 20, r: 18, pathLength: 1 };
  return div(
    { class: "ring", role: "timer", "aria-label": t("timeLeft", { time: formatWait(leftMs) }) },
    svg(
      { viewBox: "0 0 40 40", "aria-hidden": true },
      circle(shape),
      circle({ ...shape, "stroke-dashoffset": 1 - leftMs / totalMs }),
    ),
    leftMs < 100_000
      ? formatNumber(Math.floor(leftMs / 1000))
      : `${formatNumber(Math.ceil(leftMs / 60_000))}′`,
  );
}

/** @param {{ offer: DeskOffer }} props */
function OfferCard({ offer }) {
  const { note, queueId, languages = [], servedLanguage, timeZone } = offer.chat;
  const { waitingSince, assistOf, contactDetails, backlog } = offer.chat;
  const [accept, decline] = listOfferCommands(offer);
  const wait = t("waits", { time: formatWait(now.value - parseTimestamp(waitingSince)) });
  // An assist has no contact of its own, and so no nickname.
  const name = assistOf ? nameContact(contactDetails) : nameVisitor(offer.chat);
  return article(
    { class: backlog ? "offer backlog" : "offer", "aria-label": nameOffer(offer.chat) },
    div(
      { class: "row" },
      renderRing(offer),
      div(
        { class: "who" },
        strong({}, nameOffer(offer.chat)),
        p({ class: "clipped" }, bdi({}, name)),
      ),
    ),
    renderOfferText(offer),
    note && p({ class: "excerpt" }, `${t("note")}: `, bdi({}, note)),
    div(
      { class: "soft facts" },
      p(
        {},
        joinParts(
          offer.chat.vip && "VIP",
          nameChannel(offer.chat),
          queueName(queueId),
          formatLanguage(languages[0] === "und" ? "und" : (servedLanguage ?? languages[0])),
          describeTranslation(offer.chat.translatedLanguage),
          !assistOf && wait,
        ),
      ),
      backlog && !nameChannel(offer.chat) && p({}, t("absent")),
      timeZone && p({}, `${t("localTime")} `, h(LocalTime, { timeZone })),
    ),
    div({ class: "row" }, renderButton(accept, "primary"), renderButton(decline)),
  );
}

/**
 * Shows the rest of the wrap-up, the visitor's wait, or the last message's time.
 * @param {{ chat: DeskChat }} props
 */
function ChatTime({ chat }) {
  const { wrapUpEndsAt } = chat.context.value;
  if (chat.group === "wrapUp" && wrapUpEndsAt) {
    const time = formatWait(parseTimestamp(wrapUpEndsAt) - now.value);
    return span({ class: "soft" }, t("timeLeft", { time }));
  }
  if (chat.silenceWarning) return span({ class: "now" }, t("ASSIST_PURPOSE_SILENT_OWNER"));
  const waitMs = chat.waitingSince && !chat.gone.value ? now.value - chat.waitingSince : 0;
  if (waitMs < 60_000) {
    const lastMs = parseTimestamp(chat.messages.at(-1)?.createdAt ?? chat.state.value.arrivedAt);
    return span({ class: "soft" }, formatMoment(lastMs, now.value));
  }
  if (!chat.isVisitorPresent) return span({ class: "soft" }, formatDuration(waitMs));
  const urgency = waitMs >= ANSWER_NOW_MS ? "now" : waitMs >= ANSWER_SOON_MS ? "soon" : "soft";
  return span({ class: urgency }, formatDuration(waitMs - (waitMs % 60_000)));
}

/** @param {number} count */
export function renderUnread(count) {
  const label = t("unread", { count });
  return (
    count > 0 && span({ class: "badge", role: "img", "aria-label": label }, formatNumber(count))
  );
}

/** @param {{ chat: DeskChat }} props */
function ChatItem({ chat }) {
  const last = chat.messages.at(-1);
  const text = excerptMessage(last ?? { text: chat.state.value.topic });
  return button(
    {
      class: "item chat-item",
      "aria-current": selected.value === chat,
      onClick: () => (selectedId.value = chat.id),
    },
    strong({ class: "clipped" }, bdi({}, chat.name)),
    h(ChatTime, { chat }),
    bdi(
      { class: "soft clipped" },
      joinParts(nameChannel(chat.state.value), isMe(last?.author) ? t("youWrote", { text }) : text),
    ),
    renderUnread(chat.unread),
  );
}

/** @param {Api.Chat} state */
function renderPendingItem(state) {
  const { chatId, topic, dueAt } = state;
  const until = t("until", { time: formatMoment(parseTimestamp(dueAt), now.peek()) });
  return button(
    {
      key: chatId,
      class: "item",
      "aria-current": selectedId.value === chatId,
      onClick: () => openPendingChat(state),
    },
    strong({ class: "clipped" }, bdi({}, nameVisitor(state))),
    bdi({ class: "soft clipped" }, stripDirection(topic)),
    span({ class: "soft due" }, joinParts(namePhase(state), until)),
    span({ class: "due" }, describeDelivery(state.answerDelivery)),
    Boolean(state.failedCopyCount) && span({ class: "due now" }, t("copyFailed")),
  );
}

/** @param {(typeof GROUPS)[number]} group */
function renderItems(group) {
  if (group === "pending") return pendingChats.value.map(renderPendingItem);
  const members = sortedChats.value.filter((chat) => chat.group === group);
  return members.map((chat) => h(ChatItem, { key: chat.id, chat }));
}

function renderPageLinks() {
  const home = { ...findHomeCommand(), pressed: !selected.value && !currentPage.value };
  return div(
    { class: "page-links" },
    [home, ...listPageCommands()].map((command) => renderButton(command, "team-link")),
  );
}

function renderGroups() {
  return GROUPS.map((group) => {
    const items = renderItems(group);
    return items.length > 0 && section({}, h2({}, t(`group_${group}`)), items);
  });
}

/** A narrow window has room for the list of chats only on the first page. */
export function Sidebar() {
  const showsLinks = !isNarrow.value || !selected.value;
  const showsGroups = !isNarrow.value || (showsLinks && !currentPage.value);
  // The cards count down, so a separate text announces them.
  const spoken = offers.value.map((offer) => {
    const text = listNews(offer).at(-1) ?? offer.chat.topic;
    return p({ key: offer.chat.chatId }, joinParts(nameOffer(offer.chat), text));
  });
  return nav(
    { class: "sidebar", "aria-label": t("chats") },
    div({ class: "visually-hidden", "aria-live": "assertive" }, spoken),
    offers.value.map((offer) => h(OfferCard, { key: offer.chat.chatId, offer })),
    showsLinks && renderPageLinks(),
    showsGroups && renderGroups(),
    p(
      { class: showsLinks ? "announcement soft" : "visually-hidden", role: "status" },
      announcement,
    ),
  );
}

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
  nameChannel,
  namePhase,
  nameVisitor,
  selected,
  selectedId,
  sortedChats,
} from "./chats.js";
import { now } from "./clock.js";
import { COMMANDS, listOfferCommands } from "./commands.js";
import { renderButton } from "./controls.js";
import { LocalTime } from "./details.js";
import { currentPage, listPageCommands } from "./pages.js";
import { announcement, findQueue, isSupervisor } from "./state.js";
import {
  describeTranslation,
  formatLanguage,
  formatMoment,
  formatNumber,
  joinParts,
  t,
  translateName,
} from "./text.js";
import { describeDelivery } from "./thread.js";
import { offers, openPendingChat, pendingChats } from "./work.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { DeskOffer } from "./work.js" */

const { article, bdi, button, circle, div, h2, nav, p, section, span, strong, svg } = tags;

/** A visitor's wait for an answer turns amber, and then coral. */
const ANSWER_SOON_MS = 120_000;
const ANSWER_NOW_MS = 300_000;

/** @param {DeskOffer} offer */
function nameOffer({ chat }) {
  return chat.purpose ? translateName(chat.purpose) : t(chat.backlog ? "backlog" : "newChat");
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
  const { topic, note, queueId, languages = [], servedLanguage, timeZone } = offer.chat;
  const { waitingSince, assistOf, contactDetails, backlog } = offer.chat;
  const [accept, decline] = listOfferCommands(offer);
  const wait = t("waits", { time: formatWait(now.value - parseTimestamp(waitingSince)) });
  return article(
    { class: backlog ? "offer backlog" : "offer", "aria-label": nameOffer(offer) },
    div(
      { class: "row" },
      renderRing(offer),
      strong({}, nameOffer(offer)),
      waitingSince && !assistOf && span({ class: "soft far" }, wait),
    ),
    (contactDetails?.name || contactDetails?.email) &&
      p({ class: "clipped" }, bdi({}, nameVisitor(offer.chat))),
    p({ class: "excerpt topic", dir: "auto" }, stripDirection(topic)),
    note && p({ class: "excerpt" }, `${t("note")}: `, bdi({}, note)),
    div(
      { class: "soft" },
      p(
        {},
        joinParts(
          offer.chat.vip && "VIP",
          nameChannel(offer.chat),
          queueName(queueId),
          formatLanguage(languages[0] === "und" ? "und" : (servedLanguage ?? languages[0])),
          describeTranslation(offer.chat.translatedLanguage),
        ),
      ),
      backlog && !nameChannel(offer.chat) && p({}, t("absent")),
      timeZone && h(LocalTime, { timeZone }),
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
  if (chat.silenceWarning) return span({ class: "now" }, t("PURPOSE_SILENT_OWNER"));
  const waitMs = chat.waitingSince && !chat.gone.value ? now.value - chat.waitingSince : 0;
  if (waitMs < 60_000) {
    const lastMs = parseTimestamp(chat.messages.at(-1)?.createdAt ?? chat.state.value.arrivedAt);
    return span({ class: "soft" }, formatMoment(lastMs, now.value));
  }
  if (!chat.isVisitorPresent) return span({ class: "soft" }, formatDuration(waitMs));
  const urgency = waitMs >= ANSWER_NOW_MS ? "now" : waitMs >= ANSWER_SOON_MS ? "soon" : "soft";
  return span({ class: urgency }, formatDuration(waitMs - (waitMs % 60_000)));
}

/** @param {{ chat: DeskChat }} props */
function ChatItem({ chat }) {
  const last = chat.messages.at(-1);
  const translated = last && isFromVisitor(last) && !last.removed && last.translation?.text;
  const written = (translated || last?.text) ?? last?.attachment?.name ?? chat.state.value.topic;
  const text = stripDirection(written?.slice(0, 200));
  const count = chat.unread;
  const badge = span(
    { class: "badge", role: "img", "aria-label": t("unread", { count }) },
    formatNumber(count),
  );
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
    count > 0 && badge,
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
  );
}

/** @param {(typeof GROUPS)[number]} group */
function renderItems(group) {
  if (group === "pending") return pendingChats.value.map(renderPendingItem);
  const members = sortedChats.value.filter((chat) => chat.group === group);
  return members.map((chat) => h(ChatItem, { key: chat.id, chat }));
}

function renderPageLinks() {
  const team = { ...COMMANDS.team, pressed: !selected.value && !currentPage.value };
  const commands = [...(isSupervisor.value ? [team] : []), ...listPageCommands()];
  return div(
    {},
    commands.map((command) => renderButton(command, "team-link")),
  );
}

export function Sidebar() {
  const groups = GROUPS.map((group) => {
    const items = renderItems(group);
    return items.length > 0 && section({}, h2({}, t(`group_${group}`)), items);
  });
  // The cards count down, so a separate text announces them.
  const spoken = offers.value.map((offer) =>
    p({ key: offer.chat.chatId }, joinParts(nameOffer(offer), offer.chat.topic)),
  );
  return nav(
    { class: "sidebar", "aria-label": t("chats") },
    div({ class: "visually-hidden", "aria-live": "assertive" }, spoken),
    offers.value.map((offer) => h(OfferCard, { key: offer.chat.chatId, offer })),
    isSupervisor.value && renderPageLinks(),
    groups,
    !isSupervisor.value && renderPageLinks(),
    p({ class: "announcement soft", role: "status" }, announcement),
  );
}

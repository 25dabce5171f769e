// The selected chat, with the facts about its visitor and its routing.
import { h } from "preact";
import { tags } from "../shared/elements.js";
import { parseTimestamp } from "../shared/time.js";
import { formatTime } from "../shared/words.js";
import { now } from "./clock.js";
import { listChatCommands, listTranscriptCommands } from "./commands.js";
import { Composer } from "./composer.js";
import { renderButton } from "./controls.js";
import { openEarlierChat } from "./dialogs.js";
import { attempt, findAgentName } from "./state.js";
import { formatDate, formatLanguage, formatNumber, joinParts, t, translateName } from "./text.js";
import { Thread, nameActor } from "./thread.js";

/** @import { ComponentChildren } from "preact" */
/** @import { DeskChat } from "./chats.js" */

const { a, aside, bdi, button, dd, div, dl, dt, h1, h2, li, main, ol, p, section, span } = tags;

/** Shows the time in a zone, or only the zone if the browser does not know it. */
export function LocalTime({ timeZone = "" }) {
  try {
    return `${formatTime(now.value, timeZone)}, ${timeZone.split("/").at(-1)?.replaceAll("_", " ")}`;
  } catch {
    return timeZone;
  }
}

/** @param {DeskChat} chat */
function describeSituation(chat) {
  const { purpose, reconnectDeadline } = chat.state.value;
  if (chat.group === "gone") return t("chatGone");
  if (chat.group === "wrapUp") return t("wrapUpHint");
  if (purpose === "PURPOSE_CONSULT") return t("adviserHint");
  return (
    reconnectDeadline && t("visitorAway", { time: formatTime(parseTimestamp(reconnectDeadline)) })
  );
}

/** @param {{ chat: DeskChat }} props */
export function ChatView({ chat }) {
  const { queueId, arrivedAt, vip } = chat.state.value;
  const since = t("since", { time: formatTime(parseTimestamp(arrivedAt)) });
  const buttons = listChatCommands(chat).map((command) => renderButton(command));
  return [
    main(
      { class: "chat" },
      div(
        { class: "chat-head row" },
        h1({ class: "clipped" }, bdi({}, chat.name)),
        span({ class: "soft" }, joinParts(vip && "VIP", queueId, since)),
        div({ class: "row far" }, buttons),
      ),
      p({ class: "situation", role: "status" }, describeSituation(chat)),
      h(Thread, { chat }),
      h(Composer, { chat }),
    ),
    h(Details, { chat }),
  ];
}

/** Renders a section unless it is empty. @param {string} title @param {ComponentChildren[]} parts */
function renderSection(title, ...parts) {
  return parts.some(Boolean) && section({}, h2({}, title), parts);
}

/** Renders the pairs that have a value. @param {ComponentChildren[][]} pairs */
function renderFacts(pairs) {
  const known = pairs.filter(([, value]) => value);
  const rows = known.map(([name, value]) => [dt({}, name), dd({}, bdi({}, value))]);
  return rows.length > 0 && dl({}, rows);
}

/** Links only web addresses, because the visitor chooses the text. @param {string} href */
function renderPage(href) {
  const text = href.replace(/^https?:\/\//, "");
  return text === href ? text : a({ href, target: "_blank", rel: "noreferrer" }, text);
}

/** @param {Api.Chat} chat */
function renderVisitor({ timeZone, languages, pageUrl, contact, callBackAt, message }) {
  return renderFacts([
    [t("localTime"), timeZone && h(LocalTime, { timeZone })],
    [t("speaks"), languages?.map(formatLanguage).join(", ")],
    [t("onPage"), pageUrl && renderPage(pageUrl)],
    [t("contact"), contact],
    [t("callBack"), callBackAt && formatDate(parseTimestamp(callBackAt))],
    [t("message"), message],
  ]);
}

/** @param {Api.GetChatContextResponse} context */
function renderReasons({ rules = [], language: spoken }) {
  const language = spoken && t("youSpeak", { language: formatLanguage(spoken.language) });
  const reasons = rules.map(
    (rule) => (rule === "language_rank" && language) || translateName(`chosen_${rule}`),
  );
  const items = [...new Set([...reasons, language])].filter(Boolean).map((text) => li({}, text));
  return items.length > 0 && ol({}, items);
}

/** @param {Api.WaitReasons} reasons */
function renderWaitReasons({ rules = [], nextStep, nextShiftAt, summary }) {
  const counts = rules.map(({ rule, agents }) => [
    formatNumber(agents),
    translateName(`excluded_${rule}`) || rule,
  ]);
  return [
    rules.length ? p({ class: "soft" }, t("excludedAgents")) : p({ lang: "en" }, summary),
    renderFacts(counts),
    nextStep && p({}, t("nextStep", { time: formatTime(parseTimestamp(nextStep.startsAt)) })),
    nextShiftAt && p({}, t("nextShift", { time: formatDate(parseTimestamp(nextShiftAt)) })),
  ];
}

/** @param {Api.Chat} chat */
function renderParticipants({ assists = [], supervisions = [] }) {
  return renderFacts([
    ...assists.map(({ agentId, purpose = "" }) => [
      translateName(purpose),
      agentId ? findAgentName(agentId) : t("asked"),
    ]),
    ...supervisions.map(({ actor, mode = "" }) => [translateName(mode), nameActor(actor)]),
  ]);
}

/** Renders the events that concern routing. @param {Api.ChatEvent[]} events */
function renderTimeline(events) {
  return renderFacts(
    events.map(({ occurredAt, kind = "", agentId }) => {
      const text = translateName(kind);
      return [
        formatTime(parseTimestamp(occurredAt)),
        text && joinParts(text, findAgentName(agentId)),
      ];
    }),
  );
}

/** @param {DeskChat} chat @param {Api.EarlierChat} earlier */
function renderEarlierChat(chat, earlier) {
  return button(
    { class: "item", onClick: () => attempt(() => openEarlierChat(chat, earlier)) },
    bdi({ class: "clipped" }, earlier.topic ?? earlier.queueId),
    span(
      { class: "soft" },
      joinParts(formatDate(parseTimestamp(earlier.arrivedAt)), earlier.answeredByName),
    ),
  );
}

/** @param {{ chat: DeskChat }} props */
function Details({ chat }) {
  const [state, context] = [chat.state.value, chat.context.value];
  const { waitReasons, events = [] } = chat.explanation.value;
  const earlierChats = context.earlierChats?.map((earlier) => renderEarlierChat(chat, earlier));
  const buttons = listTranscriptCommands(chat).map((command) => renderButton(command));
  const isHeld = !chat.gone.value;
  return aside(
    { class: "details", "aria-label": t("aboutVisitor"), tabIndex: 0 },
    renderSection(t("whyWaiting"), waitReasons && renderWaitReasons(waitReasons)),
    renderSection(t("colleaguesNote"), state.note && p({ dir: "auto" }, state.note)),
    renderSection(t("aboutVisitor"), renderVisitor(state)),
    renderSection(t("whyYou"), chat.feed.getReader().agentId && renderReasons(context)),
    renderSection(t("alsoHere"), isHeld && renderParticipants(state)),
    renderSection(t("earlierChats"), isHeld && earlierChats),
    renderSection(t("timeline"), renderTimeline(events)),
    div({ class: "row" }, buttons),
  );
}

// The right column: the customer first, then the chat and its routing.
import { useSignal } from "@preact/signals";
import { h } from "preact";
import { useEffect } from "preact/hooks";
import { call } from "../shared/api.js";
import { stripDirection } from "../shared/content.js";
import { tags } from "../shared/elements.js";
import { queueName } from "../shared/names.js";
import { formatCity, parseTimestamp } from "../shared/time.js";
import { formatTime } from "../shared/words.js";
import { now } from "./clock.js";
import { listContactCommands, listTagCommands, listTranscriptCommands } from "./commands.js";
import { CROSS, renderButton, renderIconButton } from "./controls.js";
import { setTags } from "./later.js";
import { attempt, directory, findAgentName } from "./state.js";
import {
  formatDate,
  formatLanguage,
  formatMoment,
  formatNumber,
  joinParts,
  t,
  translateName,
} from "./text.js";
import { describeDelivery, nameActor, revealEarlierChat } from "./thread.js";

/** @import { ComponentChildren } from "preact" */
/** @import { DeskChat } from "./chats.js" */
/** @import { Command } from "./controls.js" */

const { a, aside, bdi, button, dd, div, dl, dt, h2, li, ol, p, section, span, ul } = tags;

/** Shows the time in a zone, or only the zone if the browser does not know it. */
export function LocalTime({ timeZone = "" }) {
  try {
    return `${formatTime(now.value, timeZone)}, ${formatCity(timeZone)}`;
  } catch {
    return timeZone;
  }
}

/**
 * Renders a section, unless it has neither content nor commands.
 * @param {string} title
 * @param {ComponentChildren} content
 * @param {Command[]} [commands]
 */
function renderSection(title, content, commands = []) {
  if (!content && !commands.length) return;
  const buttons = commands.map((command) => renderButton(command, "quiet far"));
  return section({}, div({ class: "row" }, h2({}, title), buttons), content);
}

/** Renders the pairs that have a value. @param {ComponentChildren[][]} pairs */
export function renderFacts(pairs) {
  /** @param {ComponentChildren} part */
  const isolate = (part) => bdi({}, typeof part === "string" ? stripDirection(part) : part);
  const rows = pairs
    .filter(([, value]) => value)
    .map(([name, value]) => [dt({}, isolate(name)), dd({}, isolate(value))]);
  return rows.length > 0 && dl({}, rows);
}

/** Links only web addresses, and shows the real host, because the visitor chooses the text. */
function renderPage(/** @type {string} */ written) {
  if (!/^https?:\/\//.test(written) || !URL.canParse(written)) return written;
  const { origin, host, pathname, search, hash } = new URL(written);
  const href = origin + pathname + search + hash;
  return a({ href, dir: "ltr", target: "_blank", rel: "noreferrer" }, host + pathname);
}

/** @param {Api.ContactDetails} details @param {Api.Chat} chat */
export function renderEmail({ email, emailVerified }, { hasUnprovenMessage }) {
  const title = t(hasUnprovenMessage ? "unprovenHint" : "unverifiedHint");
  const mark =
    emailVerified && !hasUnprovenMessage
      ? span({ class: "soft" }, t("verified"))
      : span({ class: "soon", title }, t("unverified"));
  return email && [bdi({ class: "address" }, stripDirection(email)), " ", mark];
}

/** @param {DeskChat} chat */
function renderCustomer(chat) {
  const { timeZone, languages = [] } = chat.state.value;
  const { language, attributes = {} } = chat.context.value.contact ?? {};
  const known = [language ?? [], languages].flat().filter((tag) => tag !== "und");
  const spoken = new Set(known.map(formatLanguage));
  return renderFacts([
    [t("name"), chat.details.name ?? span({ class: "soft" }, t("noName"))],
    [t("email"), renderEmail(chat.details, chat.state.value)],
    [t("phone"), chat.details.phone],
    [t("speaks"), [...spoken].join(", ")],
    [t("localTime"), timeZone && h(LocalTime, { timeZone })],
    ...Object.entries(attributes).sort(),
    [t("customerId"), chat.customerId],
  ]);
}

/** @param {Api.CustomerField} field */
function renderLookupValue({ value, url = "" }) {
  if (!/^https?:\/\//.test(url)) return value;
  const text = stripDirection(value || url);
  return a({ href: url, title: url, target: "_blank", rel: "noreferrer" }, text);
}

/** Shows what other systems know about the customer. @param {{ chat: DeskChat }} props */
function CustomerRecords({ chat }) {
  const answer = useSignal(/** @type {Api.LookUpCustomerResponse} */ ({}));
  async function load() {
    const request = { chatId: chat.id, staff: chat.feed.getReader() };
    answer.value = await call("HookService/LookUpCustomer", request).catch(({ message }) => ({
      records: [{ error: message }],
    }));
  }
  useEffect(() => void load(), []);

  const { records = [], verified } = answer.value;
  // The email may have come after the lookup.
  const isVerified = verified && !chat.state.value.hasUnprovenMessage;
  return records.map(({ title = t("lookup"), fields = [], error }) => {
    if (error) {
      const retry = { label: t("tryAgain"), run: load };
      return renderSection(title, p({ class: "soft", title: error }, t("lookupFailed")), [retry]);
    }
    const facts = renderFacts(fields.map((field) => [field.label, renderLookupValue(field)]));
    const proof = isVerified
      ? p({ class: "soft" }, t("lookupVerified"))
      : p({ class: "soon" }, t("lookupUnverified"));
    return renderSection(title, facts ? [proof, facts] : p({ class: "soft" }, t("lookupEmpty")));
  });
}

/** @param {Api.Chat} chat */
function renderChatFacts({ servedLanguage, pageUrl, callBackAt, escalationChannel, ...rest }) {
  return renderFacts([
    [t("servedIn"), servedLanguage && formatLanguage(servedLanguage)],
    [t("onPage"), pageUrl && renderPage(pageUrl)],
    [t("callBack"), callBackAt && formatDate(parseTimestamp(callBackAt))],
    [t("CHAT_PHASE_ESCALATED"), joinParts(escalationChannel, rest.escalationReference)],
  ]);
}

/** @param {DeskChat} chat */
function renderTags(chat) {
  const all = chat.state.value.tags ?? [];
  const items = all.map((tag) => {
    const others = all.filter((other) => other !== tag);
    const title = t("removeTag", { tag });
    return li(
      { key: tag },
      bdi({}, tag),
      chat.permissions.setTags && renderIconButton(CROSS, title, () => setTags(chat, others)),
    );
  });
  return items.length > 0 && ul({ class: "tags row" }, items);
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
        formatMoment(parseTimestamp(occurredAt), now.peek()),
        text && joinParts(text, findAgentName(agentId)),
      ];
    }),
  );
}

/** @param {DeskChat} chat @param {Api.EarlierChat} earlier */
function renderEarlierChat(chat, earlier) {
  const { topic, queueId, arrivedAt, answeredByName, answerDelivery } = earlier;
  const date = formatDate(parseTimestamp(arrivedAt));
  return button(
    { class: "item", onClick: () => attempt(() => revealEarlierChat(chat, earlier)) },
    bdi({ class: "clipped" }, stripDirection(topic ?? queueName(queueId))),
    span({ class: "soft" }, joinParts(date, answeredByName)),
    describeDelivery(answerDelivery),
  );
}

/** @param {{ chat: DeskChat }} props */
export function Details({ chat }) {
  const state = chat.state.value;
  const context = chat.context.value;
  const { waitReasons, events = [] } = chat.explanation.value;
  const earlierChats = context.earlierChats?.map((earlier) => renderEarlierChat(chat, earlier));
  const buttons = listTranscriptCommands(chat).map((command) => renderButton(command));
  const isHeld = !chat.gone.value;
  // A new key discards the data of another chat or identity, and asks again.
  const key = JSON.stringify([chat.id, state.contactId, state.contactDetails]);
  return aside(
    { class: "details", "aria-label": t("aboutVisitor"), tabIndex: 0 },
    renderSection(t("customer"), renderCustomer(chat), listContactCommands(chat)),
    directory.value.hasLookups && h(CustomerRecords, { key, chat }),
    renderSection(t("colleaguesNote"), state.note && p({ class: "text" }, state.note)),
    renderSection(t("whyWaiting"), waitReasons && renderWaitReasons(waitReasons)),
    renderSection(t("thisChat"), renderChatFacts(state)),
    renderSection(t("tags"), renderTags(chat), listTagCommands(chat)),
    renderSection(t("earlierChats"), isHeld && earlierChats),
    renderSection(t("alsoHere"), isHeld && renderParticipants(state)),
    renderSection(t("whyYou"), chat.feed.getReader().agentId && renderReasons(context)),
    renderSection(t("timeline"), renderTimeline(events)),
    div({ class: "row" }, buttons),
  );
}

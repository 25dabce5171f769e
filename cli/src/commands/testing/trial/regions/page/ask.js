// Starts a chat as a visitor from another city, and shows the router's own reasons for its choice.
import { signal } from "@preact/signals";
import { useState } from "preact/hooks";
import { tags } from "../../../../../../../node/helpdesk/pages/shared/elements.js";
import { renderFace, renderIcon, useAction } from "./parts.js";
import script from "./script.json";
import { call, findAgent, nameRegion, trial } from "./state.js";

/** @typedef {{ name: string, city: string, timeZone: string, language: string }} Visitor */
/** @typedef {Visitor & { chatId: string, story?: Api.ExplainChatResponse, answer?: string }} Question */

const { button, code, details, div, label, li, option, p, select, span, strong, summary, ul } =
  tags;

/** @type {{ queue: string, visitors: Visitor[], phrases: Record<string, { question: string }> }} */
const SCRIPT = script;
const LANGUAGES = new Intl.DisplayNames("en", { type: "language" });

/** The newest question. */
export const asked = signal(/** @type {Question | undefined} */ (undefined));

const nameLanguage = (tag = "en") => LANGUAGES.of(tag.split("-")[0]);

/** @param {Visitor} visitor */
async function ask(visitor) {
  asked.value = undefined;
  const { chat } = await call("VisitorService/StartChat", {
    requestId: crypto.randomUUID(),
    queueId: SCRIPT.queue,
    languages: [visitor.language],
    timeZone: visitor.timeZone,
    contactDetails: { name: visitor.name },
    topic: SCRIPT.phrases[visitor.language].question,
  });
  asked.value = { ...visitor, chatId: chat.chatId };
}

/** Follows the newest question until it has an answer. */
export async function refreshQuestion() {
  const question = asked.value;
  if (!question || question.answer || question.story?.chat?.closeReason) return;

  const { chatId } = question;
  /** @type {Api.ExplainChatResponse} */
  const story = await call("SupervisorService/ExplainChat", { chatId });
  const answer = story.chat?.responseTimes && (await readAnswer(chatId));
  if (asked.value === question) asked.value = { ...question, story, answer };
}

/** @param {string} chatId */
async function readAnswer(chatId) {
  /** @type {Api.ListEntriesResponse} */
  const { entries } = await call("ConversationService/ListMessages", { chatId, staff: {} });
  return entries?.find(({ text, author }) => text && author?.name)?.text;
}

/** Puts the rules that decided into words. @param {Question} question @param {Api.Candidate[]} candidates */
function listReasons({ city, language, story }, [chosen, ...others]) {
  const agent = findAgent(chosen.agentId);
  const name = agent?.name?.split(" ")[0];
  const [wanted, served] = [language, story?.chat?.servedLanguage].map(nameLanguage);
  // Each outranked agent records the rule by which the chosen one won.
  const rules = new Set(others.filter((other) => other.eligible).map((other) => other.rule));

  const byLanguage =
    wanted === served
      ? `${name} is at work, and speaks ${wanted}.`
      : `Nobody at work speaks ${wanted}, so ${name} answers in ${served}.`;
  const byZone = `Of the offices at work, ${nameRegion(agent?.regionId)} has the time zone nearest to ${city}.`;
  return [
    li({}, renderIcon("languages"), byLanguage),
    rules.has("time_zone") && li({}, renderIcon("globe"), byZone),
    rules.has("shift_left") &&
      li({}, renderIcon("sunset"), "Other colleagues are about to go home."),
    rules.has("occupancy") && li({}, renderIcon("users"), "Other colleagues are busier."),
  ];
}

/** @param {string} chatId @param {Api.Candidate[]} candidates */
function renderCandidates(chatId, candidates) {
  const rows = candidates.map(({ agentId, reason }) =>
    li({}, strong({}, findAgent(agentId)?.name ?? agentId), span({ class: "soft" }, reason)),
  );
  return details(
    {},
    summary({}, "Who else was considered"),
    ul({ class: "candidates small" }, rows),
    code({}, `meridian chats explain ${chatId}`),
  );
}

/** @param {Question} question */
function renderRoute(question) {
  const { chatId, city, language, story, answer } = question;
  const offer = story?.events?.findLast((event) => event.candidates);
  if (!offer?.candidates) {
    const why = story?.waitReasons?.summary;
    return p({ class: "soft" }, why ? `The chat waits: ${why}.` : `Asking from ${city}…`);
  }

  const agent = findAgent(offer.agentId);
  const isYou = offer.agentId === trial.value?.agentId;
  return div(
    { class: "route stack" },
    p(
      { class: "person" },
      renderFace(agent?.name),
      strong(
        {},
        `From ${city} to ${isYou ? "you" : agent?.name} in ${nameRegion(agent?.regionId)}`,
      ),
    ),
    ul({ class: "reasons" }, listReasons(question, offer.candidates)),
    div(
      { class: "row" },
      p({ class: "said", lang: language }, SCRIPT.phrases[language].question),
      answer
        ? p({ class: "said ours far", lang: story?.chat?.servedLanguage }, answer)
        : isYou && p({ class: "soft far" }, "Answer it at your desk."),
    ),
    renderCandidates(chatId, offer.candidates),
  );
}

export function Ask() {
  const [visitor, setVisitor] = useState(SCRIPT.visitors[0]);
  const { run, isBusy, alert } = useAction();

  const cities = select(
    {
      id: "city",
      value: visitor.city,
      onChange: (event) => setVisitor(SCRIPT.visitors[event.currentTarget.selectedIndex]),
    },
    SCRIPT.visitors.map(({ city }) => option({ value: city }, city)),
  );
  const languages = select(
    {
      id: "language",
      value: visitor.language,
      onChange: (event) => setVisitor({ ...visitor, language: event.currentTarget.value }),
    },
    Object.keys(SCRIPT.phrases).map((tag) => option({ value: tag }, nameLanguage(tag))),
  );
  return [
    div(
      { class: "ask" },
      div({ class: "field" }, label({ for: "city" }, "City"), cities),
      div({ class: "field" }, label({ for: "language" }, "Language"), languages),
      button(
        { "aria-disabled": isBusy, onClick: () => run(() => ask(visitor)) },
        renderIcon("send"),
        "Ask",
      ),
    ),
    alert,
    div({ role: "status" }, asked.value && renderRoute(asked.value)),
  ];
}

// The cards below the thread that explain each state, and the menu.
import { effect, signal } from "@preact/signals";
import { call } from "../shared/api.js";
import { icon, tags } from "../shared/elements.js";
import { parseDuration, parseTimestamp } from "../shared/time.js";
import { formatDuration, locale } from "../shared/words.js";
import {
  drawAddress,
  drawCallBackForm,
  drawLink,
  drawPreChatForm,
  drawTranscriptForm,
  listCallTimes,
  listHours,
} from "./contact.js";
import { drawForm, drawSubmit, perform } from "./fields.js";
import {
  drawChatLanguage,
  drawLanguageView,
  drawOutlookLanguage,
  findLanguageReturn,
  listLanguages,
} from "./language.js";
import { isCookieBlocked, waiting } from "./sending.js";
import { forgetVisitor, invitation, isFramed, isLinked, visitorToken } from "./site.js";
import {
  changeChat,
  chat,
  current,
  details,
  ended,
  isBlocked,
  isInLine,
  isMine,
  isRunning,
  isTeamAway,
  outlook,
  readClock,
  sound,
  view,
  waitsForTeam,
} from "./state.js";
import { dates, findGreeting, panel, t } from "./words.js";

/** @import { ComponentChildren } from "preact" */

const { button, circle, div, h2, input, label, p, path, small, strong, summary, svg, textarea } =
  tags;

/** The widget asks for an address if the visitor has waited this long, or is expected to. */
const LONG_WAIT_MS = 90_000;
/** A chat counts as just ended for this long after the close. */
const RECENT_MS = 600_000;
/** The node takes an answer to the survey for this long after the close. */
const SURVEY_MS = 7 * 86_400_000;

const SPEAKER = "M4 9v6h4l5 4V5L8 9zm13 0q3 3 0 6";
const GLOBE = "M3 12a9 9 0 0 0 18 0 9 9 0 0 0-18 0h18M12 3q-7 9 0 18 7-9 0-18";
const ENVELOPE = "M3 6h18v12H3zl9 7 9-7";
const DOWNLOAD = "M12 4v11m-5-5 5 5 5-5M5 20h14";
const PAPER_PLANE = "M21 3 3 10l7 4 4 7zL10 14";
const CROSS = "m6 6 12 12M6 18 18 6";

/** The chat whose survey this page has shown. @type {string | undefined} */
let askedChat;

const bot = signal(/** @type {typeof import("./bot.js") | undefined} */ (undefined));
effect(() => {
  if (chat.value.agentIsBot) import("./bot.js").then((module) => (bot.value = module));
});

/** @param {ComponentChildren[]} children */
const drawCard = (...children) => div({ key: "state", class: "card" }, ...children);

/** @param {boolean} risen */
function drawSun(risen) {
  return svg(
    { class: "sun", viewBox: "0 0 240 70", "aria-hidden": true },
    path({ d: "M0 69H240M10 69Q120-41 230 69" }),
    circle(risen ? { cx: 120, cy: 14, r: 13 } : { cx: 14, cy: 69, r: 13 }),
  );
}

/** @param {Api.ExpectedWait} [wait] */
function describeWait(wait) {
  if (!wait) return t("waitUnknown");
  const [low, high] = [wait.low, wait.high].map(parseDuration).map(formatDuration);
  return t("wait", { range: low === high ? low : `${low} – ${high}` });
}

/** Says when the team returns, or when it calls. @param {Api.Timestamp | undefined} at */
function drawReturn(at, isCall = false) {
  const due = parseTimestamp(at);
  const left = due - readClock();
  if (left <= 0) return h2({}, t(isCall ? "callsSoon" : "later"));
  return [
    h2({}, t(isCall ? "callsAt" : "opens", { time: dates.format(due) })),
    p({}, t("yourTime", { duration: formatDuration(left) })),
  ];
}

function drawCallLink() {
  if (!panel.value?.callBack) return;
  // A link cannot give a number.
  if (isLinked && !details.value.phone) return;
  return listCallTimes().length > 0 && drawLink("callBack", () => (view.value = "callBack"));
}

function drawHours() {
  const hours = listHours()?.map(([from, to]) => p({}, dates.formatRange(from, to)));
  return hours && tags.details({}, summary({}, t("hours")), hours);
}

/** Says what a new chat can expect. Below a thread, it leaves out the welcome. */
function drawOutlook() {
  const { availability, botAvailable, expectedWait, opensAt } = outlook.value;
  if (!availability) return;

  const isFirst = !current.value;
  const greeting = isFirst && findGreeting();
  const welcome = greeting && p({ class: "greeting", dir: "auto" }, greeting);
  const form = drawPreChatForm();
  const hasSun = isFirst && !form;
  if (availability === "AVAILABILITY_FULL" && !botAvailable)
    return drawCard(h2({}, t("full")), p({}, t("fullHelp")));
  if (isTeamAway.value) {
    const away = [
      drawReturn(opensAt),
      p({}, t(botAvailable ? "botFree" : "writeNow")),
      drawCallLink(),
      isFirst && drawHours(),
    ];
    return [drawCard(hasSun && drawSun(false), welcome, away), drawOutlookLanguage(), form];
  }

  const wait = availability === "AVAILABILITY_OPEN" ? t("free") : describeWait(expectedWait);
  return [
    isFirst &&
      !invitation.value &&
      drawCard(
        hasSun && drawSun(true),
        welcome || h2({}, t("welcome")),
        p({}, botAvailable ? t("botFree") : wait),
      ),
    drawOutlookLanguage(),
    form,
  ];
}

function drawStars() {
  const stars = [1, 2, 3, 4, 5].map((value) =>
    label(
      {},
      input({
        type: "radio",
        name: "rating",
        value,
        required: true,
        "aria-label": t("stars", { value }),
      }),
      icon("m12 3 3 6 6 1-4.5 4.5 1 6.5-5.5-3-5.5 3 1-6.5L3 10l6-1z"),
    ),
  );
  return [
    h2({}, t("rate")),
    div({ class: "stars", role: "radiogroup", "aria-label": t("rate") }, stars),
  ];
}

/** @param {"nps" | "ces"} name @param {number} low @param {number} high */
function drawScale(name, low, high) {
  const scores = Array.from({ length: high - low + 1 }, (_, index) => low + index).map((value) =>
    label({}, input({ type: "radio", name: "rating", value, required: true }), value),
  );
  const group = { "aria-label": t(name), "aria-describedby": "ends" };
  return [
    h2({}, t(name)),
    div({ class: "scale", role: "radiogroup", ...group }, scores),
    p({ id: "ends" }, small({}, t(`${name}Low`)), small({}, t(`${name}High`))),
  ];
}

/** @param {Api.SurveyKind} survey */
function drawSurvey(survey) {
  return drawForm(
    { key: "rating" },
    (_, { rating, comment }) =>
      changeChat("RateChat", { survey, rating: Number(rating.value), comment: comment.value }),
    survey === "SURVEY_KIND_CSAT" && drawStars(),
    survey === "SURVEY_KIND_NPS" && drawScale("nps", 0, 10),
    survey === "SURVEY_KIND_CES" && drawScale("ces", 1, 7),
    label(
      { class: "field" },
      t("comment"),
      textarea({ name: "comment", dir: "auto", maxLength: 1000 }),
    ),
    drawSubmit("submit"),
  );
}

async function saveTranscript() {
  const { url } = await call("FileService/CreateTranscriptLink", { chatId: chat.value.chatId });
  Object.assign(document.createElement("a"), { href: url, download: "", target: "_blank" }).click();
}

/** Returns false if the staff has not written. Such a chat cannot be rated. */
function isAnswered() {
  const entries = current.value?.store.messages.entries.value ?? [];
  const isPartial = Number(entries[0]?.number) > 1;
  return (
    isPartial || entries.some((entry) => entry.kind === "ENTRY_KIND_MESSAGE" && !isMine(entry))
  );
}

function drawEnded() {
  const { chatId, closeReason, closedAt, survey, surveyAnswered } = chat.value;
  const age = closedAt ? readClock() - parseTimestamp(closedAt) : 0;
  if (closeReason === "CLOSE_REASON_UNANSWERED")
    return [p({ class: "aside" }, t("unanswered")), drawOutlook()];

  const restart = [p({ class: "aside" }, t("startAgain")), drawOutlook()];
  const isCutShort =
    closeReason === "CLOSE_REASON_ABANDONED" || closeReason === "CLOSE_REASON_DISMISSED";
  if (!isAnswered() || isCutShort) return restart;

  const isAsking = survey && !surveyAnswered && age < SURVEY_MS;
  if (isAsking) askedChat = chatId;
  const thanks = surveyAnswered && (age < RECENT_MS || askedChat === chatId);
  return [
    isAsking && drawSurvey(survey),
    thanks && div({ key: "thanks", class: "card" }, h2({}, t("thanks"))),
    age < RECENT_MS ? drawLink("transcript", () => perform(saveTranscript)) : restart,
  ];
}

function drawWaiting() {
  const { position, expectedWait, arrivedAt, dueAt, opensAt, callBackAt } = chat.value;
  if (chat.value.languageChoiceNeeded) return drawChatLanguage();
  if (callBackAt)
    return drawCard(drawReturn(callBackAt, true), p({ dir: "ltr" }, details.value.phone));

  const leaving = small({}, t(isCookieBlocked.value ? "keepOpen" : "mayLeave"));
  const languageAt = findLanguageReturn();
  if (waitsForTeam.value || languageAt) {
    const returnsAt = languageAt ?? opensAt ?? dueAt ?? outlook.value.opensAt;
    const card = drawCard(drawReturn(returnsAt), leaving);
    // The times of calls ignore languages.
    return [card, drawChatLanguage(), drawAddress(), !languageAt && drawCallLink()];
  }

  const waited = readClock() - parseTimestamp(arrivedAt);
  const isLong = Math.max(waited, parseDuration(expectedWait?.high)) > LONG_WAIT_MS;
  const place = position
    ? [
        h2({}, strong({}, position.toLocaleString(locale)), t("place")),
        p({}, describeWait(expectedWait)),
      ]
    : h2({}, t("next"));
  return [
    drawCard(place, leaving),
    drawChatLanguage(),
    isLong ? drawAddress() : drawLink(nameAddressLink(), () => (view.value = "byEmail")),
  ];
}

const nameAddressLink = () => (panel.value?.email ? "byEmail" : "askAddress");

export function drawState() {
  const { phase, snoozed, dueAt } = chat.value;
  if (waiting.value.length) return;
  if (isBlocked.value) return drawCard(h2({}, t("blocked")), p({}, t("blockedHelp")));
  if (!phase) return drawOutlook();
  if (ended.value) return drawEnded();
  if (isInLine.value) return drawWaiting();
  if (phase === "CHAT_PHASE_ACTIVE")
    return [drawChatLanguage(), chat.value.agentIsBot && bot.value?.drawBotButtons()];

  const time = dates.format(parseTimestamp(dueAt));
  const isEscalated = phase === "CHAT_PHASE_ESCALATED";
  const text = isEscalated ? t("escalated") : t(snoozed ? "snoozed" : "pending", { time });
  return [p({ class: "aside" }, text), (isEscalated || snoozed) && drawAddress()];
}

/** @param {Parameters<typeof t>[0]} name @param {string} shape @param {() => unknown} onClick */
const drawItem = (name, shape, onClick) => button({ onClick }, icon(shape), t(name));

/** @param {typeof view.value} target */
const show = (target) => () => (view.value = target);

/** @param {() => Promise<unknown>} action */
const performAndReturn = (action) => () => perform(() => action().then(show("chat")));

async function endChat() {
  await current.value?.store.flush();
  await changeChat("LeaveChat");
}

/** Draws three groups: preferences, copies of the chat, and the ways to end it. */
function drawMenu() {
  const { chatId, answeredAt } = chat.value;
  const isOpen = isRunning(chat.value) && !ended.value;
  const mayForget = ended.value && isFramed && !visitorToken.value;
  return div(
    { class: "menu" },
    div(
      {},
      drawItem(sound.value ? "mute" : "unmute", SPEAKER, () => (sound.value = !sound.value)),
      listLanguages().length > 1 && drawItem("language", GLOBE, show("language")),
    ),
    div(
      {},
      isOpen && drawItem(nameAddressLink(), ENVELOPE, show("byEmail")),
      chatId && drawItem("transcript", DOWNLOAD, performAndReturn(saveTranscript)),
      panel.value?.email && answeredAt && drawItem("email", PAPER_PLANE, show("email")),
    ),
    div(
      { class: "problem" },
      isOpen && drawItem("end", CROSS, performAndReturn(endChat)),
      mayForget && drawItem("forget", CROSS, performAndReturn(forgetVisitor)),
    ),
  );
}

/** Draws the menu or a form in place of the thread. */
export function drawView() {
  const views = {
    chat: drawState,
    menu: drawMenu,
    callBack: drawCallBackForm,
    byEmail: () => div({ class: "card" }, drawAddress()),
    email: drawTranscriptForm,
    language: drawLanguageView,
  };
  return views[view.value]();
}

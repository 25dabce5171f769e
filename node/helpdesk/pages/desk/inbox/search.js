// Searches open and closed chats. The inbox loads this module with the first search.
import { signal, useSignal } from "@preact/signals";
import { h } from "preact";
import { useEffect } from "preact/hooks";
import {
  agentNames,
  findInvalidParam,
  renderFilterChip,
  useDirectory,
  useFilters,
} from "../../manage/filters.js";
import { useLoad } from "../../manage/load.js";
import { nameFigure } from "../../manage/reports/metrics.js";
import { DIMENSIONS, nameGroup, parseSelection } from "../../manage/reports/selection.js";
import { StoreNotices, renderRating, t } from "../../manage/text.js";
import { call } from "../../shared/api.js";
import { stripDirection } from "../../shared/content.js";
import { tags } from "../../shared/elements.js";
import { queueName } from "../../shared/names.js";
import { parseTimestamp, toTimestamp } from "../../shared/time.js";
import { locale } from "../../shared/words.js";
import { findChat, nameState, nameVisitor } from "../chats.js";
import { now } from "../clock.js";
import { renderButton } from "../controls.js";
import { Wait, renderBadge, renderEmpty } from "../kit/kit.js";
import { addStyles, loadStyles } from "../styles.js";
import { describeError, directory, findAgentName, isSupervisor, me } from "../state.js";
import { formatLanguage, formatMoment, joinParts, t as deskText, translateName } from "../text.js";
import { FILTERS, changeInbox, currentList, params, showList } from "./address.js";
import { translateNickname } from "./nickname.js";
import { Rows, renderDoubt, renderRow } from "./rows.js";
import { liveList } from "./stream.js";
import styles from "./search.css";

/** @import { ApiError } from "../../shared/api.js" */
/** @import { Params } from "../pages.js" */

const { bdi, button, datalist, div, form, mark, option, p, q, span } = tags;

const PAGE_SIZE = 25;
/** A date without its year is ambiguous beyond this age. */
const RECENT_MS = 180 * 86_400_000;
/** A row has room for this many characters before a match. */
const LEAD_IN = 24;

const SOURCES = /** @type {const} */ (["MESSAGES", "NOTES", "TAGS", "COMMENT", "CONTACT"]);
const REASONS = /** @type {const} */ ([
  "ANSWERED",
  "ABANDONED",
  "UNANSWERED",
  "DISMISSED",
  "TIMED_OUT",
]);
/** The choices of the rating filter: one rating, or the lowest and the highest. */
const RATINGS = ["1-2", "4-5", "1-5", "1", "2", "3", "4", "5"];
/** The parameters that come with a report's figure and have no field here. */
const HIDDEN_DIMENSIONS = DIMENSIONS.filter((name) => name !== "queue" && name !== "agent");

const round = signal(0);
export const repeatSearch = () => void round.value++;

/** True while the results have an open chat. A hit has no wait, so the live list must supply it. */
export const hasOpenHits = signal(false);

/** The failure of the search on screen. */
const failure = signal(/** @type {ApiError | undefined} */ (undefined));

/** Returns the start of a day in the browser's time zone. @param {string | undefined} day */
function findMidnight(day, daysLater = 0) {
  const date = new Date(`${day}T00:00`);
  return toTimestamp(date.setDate(date.getDate() + daysLater));
}

/** With a figure, the dates, the queue and the agent mean what they mean in its report. */
function buildScope(/** @type {Params} */ values) {
  if (values.figure) {
    const figure = /** @type {Api.ReportFigure} */ (`REPORT_FIGURE_${values.figure}`);
    return { report: { ...parseSelection(values), figure, withoutHandovers: true } };
  }
  const { from, to, queue, agent } = values;
  return {
    startsAt: findMidnight(from),
    endsAt: findMidnight(to, 1),
    queueId: queue,
    agentId: agent,
  };
}

/** @param {Params} values @returns {Api.SearchChatsRequest} */
function buildRequest(values) {
  const [minRating, maxRating = minRating] = values.rating?.split("-").map(Number) ?? [];
  const source = SOURCES.find((name) => name === values.source);
  const reason = REASONS.find((name) => name === values.reason);
  return {
    ...buildScope(values),
    query: values.q && translateNickname(values.q),
    source: source && `TEXT_SOURCE_${source}`,
    contact: values.contact?.trim(),
    tag: values.tag?.trim(),
    minRating,
    maxRating,
    closed: { OPEN: false, CLOSED: true }[values.reason],
    closeReason: reason && `CLOSE_REASON_${reason}`,
    pageSize: PAGE_SIZE,
  };
}

/** @param {string} range */
function nameRatings(range) {
  const ratings = range.split("-").map((rating) => Number(rating).toLocaleString(locale));
  return `${ratings.join("–")} ★`;
}

/** Lists each select's values with their labels. @returns {Record<string, string[][]>} */
function listChoices() {
  const readable = SOURCES.filter((name) => isSupervisor.value || name !== "COMMENT");
  const { agentId } = me.value;
  const agents = new Map([...agentNames.value]);
  if (agentId) agents.set(agentId, findAgentName(agentId));
  return {
    source: readable.map((name) => [name, t(`TEXT_SOURCE_${name}`)]),
    agent: [...agents].sort(([, a], [, b]) => a.localeCompare(b, locale)),
    rating: RATINGS.map((range) => [range, nameRatings(range)]),
    reason: [
      ["OPEN", t("stillOpen")],
      ["CLOSED", deskText("closed")],
      ...REASONS.map((name) => [name, t(`CLOSE_REASON_${name}`)]),
    ],
  };
}

/** The label of each filter. @type {Record<string, string>} */
const LABELS = {
  source: t("source"),
  from: t("from"),
  to: t("to"),
  agent: t("agent"),
  rating: t("rating"),
  reason: t("outcome"),
  contact: deskText("customer"),
  tag: t("tag"),
};

export function Filters() {
  useDirectory();
  const merge = (/** @type {Params} */ changes) => ({ ...params.value, ...changes });
  const fields = useFilters("inbox", params.value, merge, failure.value);
  const choices = listChoices();
  const renderChoice = (/** @type {string} */ name, any = deskText("all")) =>
    fields.renderSelect(name, LABELS[name], [["", any], ...choices[name]]);
  return form(
    { class: "inbox-filters", "aria-label": deskText("filters"), onSubmit: fields.onSubmit },
    renderChoice("source", t("everywhere")),
    renderChoice("reason"),
    fields.renderInput("from", LABELS.from, { type: "date" }),
    fields.renderInput("to", LABELS.to, { type: "date" }),
    renderChoice("agent"),
    isSupervisor.value && renderChoice("rating"),
    fields.renderInput("contact", LABELS.contact, { dir: "auto", placeholder: t("contactHint") }),
    fields.renderInput("tag", LABELS.tag, { dir: "auto", list: "tags" }),
    datalist(
      { id: "tags" },
      directory.value.tags?.map((value) => option({ value })),
    ),
    button({}, deskText("search")),
  );
}

/** Shows each filter in use, so that none hides chats unseen. @param {Params} values */
function renderChips(values) {
  const choices = listChoices();
  const chips = FILTERS.filter((name) => values[name]).map((name) => {
    const label = choices[name]?.find(([value]) => value === values[name])?.[1] ?? values[name];
    return renderFilterChip(`${LABELS[name]}: ${label}`, () => changeInbox({ [name]: "" }));
  });
  if (!values.figure) return chips;

  const groups = HIDDEN_DIMENSIONS.map((name) => values[name] && nameGroup(name, values[name]));
  const cleared = ["figure", "zone", ...HIDDEN_DIMENSIONS].map((name) => [name, ""]);
  const name = joinParts(nameFigure(values.figure), ...groups, values.zone);
  const remove = () => changeInbox(Object.fromEntries(cleared));
  const note = span({ class: "soft small" }, t("onlyOnce"));
  return [renderFilterChip(t("fromReport", { name }), remove), chips, note];
}

/** @param {Api.Snippet} snippet */
function renderSnippet({ before = "", matched, after }) {
  const leadIn = [...stripDirection(before)];
  const wholeWords = leadIn
    .slice(-LEAD_IN)
    .join("")
    .replace(/^\S*\s(?=\S)/, "");
  return [
    leadIn.length > LEAD_IN ? `…${wholeWords}` : leadIn.join(""),
    matched && mark({}, stripDirection(matched)),
    stripDirection(after),
  ];
}

/** @param {number} ms */
function formatAge(ms) {
  if (now.peek() - ms < RECENT_MS) return formatMoment(ms, now.peek());
  return new Date(ms).toLocaleDateString(locale, { dateStyle: "medium" });
}

/** @param {Api.ChatHit} hit @param {Record<string, string>} names The agents' names. */
function renderHit(hit, names) {
  const { chatId = "", snippet = {}, rating = 0, comment, agentIds = [], language } = hit;
  const reason = REASONS.slice(1).find((name) => hit.closeReason === `CLOSE_REASON_${name}`);
  const outcome =
    translateName(hit.dismissalReason ?? "") || (reason && t(`CLOSE_REASON_${reason}`));
  const place = SOURCES.slice(1).find((name) => snippet.source === `TEXT_SOURCE_${name}`);
  const found = snippet.matched && snippet.number;
  const message = found ? `${place === "NOTES" ? -found : found}` : "";
  // The desk knows better what has become of a chat since the search.
  const listed = liveList.value.chats.find(({ chat }) => chat?.chatId === chatId);
  const state = listed?.chat ?? findChat(chatId)?.original;
  const isWaiting = !hit.closedAt && (state?.customerWait || state?.quietSince);
  const age = formatAge(parseTimestamp(hit.closedAt ?? hit.arrivedAt));
  const phase = nameState(state?.phase ? state : hit);
  const marks = [
    !hit.closedAt && phase && renderBadge(phase, "accent"),
    outcome && renderBadge(outcome),
    rating > 0 && renderRating(rating),
    ...(hit.tags ?? []).map((tag) => bdi({ class: "chip" }, tag)),
  ].filter(Boolean);
  return renderRow({
    chatId,
    name: nameVisitor(hit),
    time: isWaiting ? h(Wait, { chat: state }) : span({ class: "wait" }, age),
    channel: hit.channel,
    label: place && renderBadge(t(`TEXT_SOURCE_${place}`)),
    doubt: renderDoubt(hit),
    text: renderSnippet(snippet),
    facts: joinParts(
      agentIds.map((id) => names[id] || id).join(", "),
      language && formatLanguage(language),
      queueName(hit.queueId),
    ),
    extra: [
      comment &&
        place !== "COMMENT" &&
        q({ class: "excerpt", dir: "auto" }, stripDirection(comment)),
      marks.length > 0 && span({ class: "row marks" }, marks),
    ],
    open: () => changeInbox({ chat: chatId, message }),
  });
}

/** @param {ApiError} error @param {() => void} reload */
function renderFailure(error, reload) {
  const invalid = findInvalidParam(error);
  if (invalid) return renderEmpty("search", t(`invalid_${invalid}`), { isFailure: true });

  const text = describeError(error) || deskText("failed", { message: error.message });
  const action = renderButton({ label: deskText("tryAgain"), run: reload });
  return renderEmpty("cloud-off", text, { action, isFailure: true });
}

export function Results() {
  useDirectory();
  const request = buildRequest(params.value);
  const load = useLoad(() => call("HistoryService/SearchChats", request), [request, round.value]);
  useEffect(() => {
    failure.value = load.error;
    return () => void (failure.value = undefined);
  }, [load.error]);

  // Further pages belong to the first one that they follow.
  const loaded = useSignal(/** @type {Api.SearchChatsResponse[]} */ ([]));
  const first = load.value;
  const pages = first && loaded.value[0] !== first ? [first] : first ? loaded.value : [];
  const pageToken = pages.at(-1)?.nextPageToken;
  async function showMore() {
    loaded.value = [...pages, await call("HistoryService/SearchChats", { ...request, pageToken })];
  }

  const hasOpen = pages.some(({ chats = [] }) => chats.some(({ closedAt }) => !closedAt));
  useEffect(() => {
    hasOpenHits.value = hasOpen;
    return () => void (hasOpenHits.value = false);
  }, [hasOpen]);

  const hits = pages.flatMap(({ chats = [], agentNames: names = {} }) =>
    chats.map((hit) => renderHit(hit, names)),
  );
  const summary = first && t(pageToken ? "shownOfMore" : "shown", { count: hits.length });
  const clear = { label: t("clear"), run: () => showList({ list: currentList.value }) };
  const isEmpty = first?.store?.complete && !hits.length && !pageToken;
  return div(
    { class: "hits", "aria-busy": load.isLoading },
    div(
      { class: "row hits-head" },
      p({ class: "soft small", role: "status" }, load.isLoading ? t("loading") : summary),
      renderButton(clear, "quiet small far"),
    ),
    div({ class: "row hits-head" }, renderChips(params.value)),
    h(StoreNotices, { status: first?.store, reload: load.reload, hint: t("hitsMissing") }),
    load.error && renderFailure(load.error, load.reload),
    isEmpty && renderEmpty("search", t("noHits"), { text: t("noHitsHint") }),
    h(
      Rows,
      {},
      hits,
      pageToken &&
        !load.isLoading &&
        renderButton({ label: deskText("showMoreChats"), run: showMore }, "more"),
    ),
  );
}

await loadStyles("manage.css");
addStyles(styles);

// The History page: lists and searches open and closed chats.
import { h } from "preact";
import { useEffect } from "preact/hooks";
import { call } from "../../shared/api.js";
import { stripDirection } from "../../shared/content.js";
import { tags } from "../../shared/elements.js";
import { queueName } from "../../shared/names.js";
import { parseTimestamp, toTimestamp } from "../../shared/time.js";
import { locale } from "../../shared/words.js";
import { namePhase, nameVisitor } from "../../desk/chats.js";
import { now } from "../../desk/clock.js";
import { focusTitle, locatePage } from "../../desk/pages.js";
import { directory, isSupervisor } from "../../desk/state.js";
import {
  formatDate,
  formatLanguage,
  formatMoment,
  joinParts,
  t as deskText,
} from "../../desk/text.js";
import {
  agentNames,
  findInvalidParam,
  renderFilterChip,
  useDirectory,
  useFilters,
} from "../filters.js";
import { renderFailure, useLoad } from "../load.js";
import { nameFigure } from "../reports/metrics.js";
import { DIMENSIONS, nameGroup, parseSelection } from "../reports/selection.js";
import { StoreNotices, renderRating, t } from "../text.js";

/** @import { PageProps, Params } from "../../desk/pages.js" */
/** @import { Filters } from "../filters.js" */

const { a, bdi, button, datalist, div, form, h1, li, main, mark, ol, option, p, span, strong } =
  tags;

const PAGE_SIZE = 25;
/** A date without its year is ambiguous beyond this age. */
const RECENT_MS = 180 * 86_400_000;

const SOURCES = /** @type {const} */ (["MESSAGES", "NOTES", "TAGS", "COMMENT", "CONTACT"]);
const REASONS = /** @type {const} */ (["ANSWERED", "ABANDONED", "UNANSWERED", "DISMISSED"]);
/** The choice of the outcome filter that selects open chats. */
const STILL_OPEN = "OPEN";
/** The choices of the rating filter: one rating, or the lowest and the highest. */
const RATINGS = ["1-2", "4-5", "1-5", "1", "2", "3", "4", "5"];
/** The parameters that come with a report's figure and have no field here. */
const HIDDEN_DIMENSIONS = DIMENSIONS.filter((name) => name !== "queue" && name !== "agent");

/** Returns the start of a day in the browser's time zone. @param {string | undefined} day */
function findMidnight(day, daysLater = 0) {
  const date = new Date(`${day}T00:00`);
  return toTimestamp(date.setDate(date.getDate() + daysLater));
}

/** With a figure, the dates, the queue and the agent mean what they mean in its report. */
function buildScope(/** @type {Params} */ params) {
  if (params.figure) {
    const figure = /** @type {Api.ReportFigure} */ (`REPORT_FIGURE_${params.figure}`);
    return { report: { ...parseSelection(params), figure } };
  }
  const { from, to, queue, agent } = params;
  return {
    startsAt: findMidnight(from),
    endsAt: findMidnight(to, 1),
    queueId: queue,
    agentId: agent,
  };
}

/** @param {Params} params @returns {Api.SearchChatsRequest} */
function buildRequest(params) {
  const [minRating, maxRating = minRating] = params.rating?.split("-").map(Number) ?? [];
  const source = SOURCES.find((name) => name === params.source);
  const reason = REASONS.find((name) => name === params.reason);
  return {
    ...buildScope(params),
    query: params.words?.trim(),
    source: source && `TEXT_SOURCE_${source}`,
    contact: params.contact?.trim(),
    tag: params.tag?.trim(),
    minRating,
    maxRating,
    closed: params.reason === STILL_OPEN ? false : undefined,
    closeReason: reason && `CLOSE_REASON_${reason}`,
    pageSize: PAGE_SIZE,
    pageToken: params.after,
  };
}

/** @param {string} range */
function nameRatings(range) {
  const ratings = range.split("-").map((rating) => Number(rating).toLocaleString(locale));
  return `${ratings.join("–")} ★`;
}

/** @param {Filters} filters */
function renderForm({ onSubmit, renderInput, renderSelect, renderQueues }) {
  const all = ["", deskText("all")];
  const agents = [...agentNames.value].sort(([, a], [, b]) => a.localeCompare(b, locale));
  const readable = SOURCES.filter((name) => isSupervisor.value || name !== "COMMENT");
  const sources = readable.map((name) => [name, t(`TEXT_SOURCE_${name}`)]);
  const reasons = REASONS.map((name) => [name, t(`CLOSE_REASON_${name}`)]);
  const ratings = RATINGS.map((range) => [range, nameRatings(range)]);
  const suggestions = directory.value.tags?.map((value) => option({ value }));
  return form(
    { class: "card", role: "search", onSubmit },
    div(
      { class: "words" },
      renderInput("words", t("words"), {
        type: "search",
        dir: "auto",
        placeholder: t("wordsHint"),
      }),
      renderSelect("source", t("source"), [["", t("everywhere")], ...sources]),
      button({ class: "primary" }, deskText("search")),
    ),
    div(
      { class: "filters" },
      renderInput("from", t("from"), { type: "date" }),
      renderInput("to", t("to"), { type: "date" }),
      renderQueues(),
      isSupervisor.value && renderSelect("agent", t("agent"), [all, ...agents]),
      isSupervisor.value && renderSelect("rating", t("rating"), [all, ...ratings]),
      renderSelect("reason", t("outcome"), [all, [STILL_OPEN, t("stillOpen")], ...reasons]),
      renderInput("contact", deskText("customer"), { dir: "auto", placeholder: t("contactHint") }),
      renderInput("tag", t("tag"), { dir: "auto", list: "tags" }),
    ),
    datalist({ id: "tags" }, suggestions),
  );
}

/** Names the figure whose chats are listed. @param {Params} params @param {Filters} filters */
function renderFigure(params, { apply }) {
  const groups = HIDDEN_DIMENSIONS.map((name) => params[name] && nameGroup(name, params[name]));
  const cleared = ["figure", "zone", ...HIDDEN_DIMENSIONS].map((name) => [name, ""]);
  const name = joinParts(nameFigure(params.figure), ...groups, params.zone);
  return div(
    { class: "row" },
    renderFilterChip(t("fromReport", { name }), () => apply(Object.fromEntries(cleared))),
    span({ class: "soft" }, t("onlyOnce")),
  );
}

/** @param {Api.Snippet} snippet */
function renderSnippet({ source, before, matched, after }) {
  const place = SOURCES.slice(1).find((name) => source === `TEXT_SOURCE_${name}`);
  return p(
    { class: "excerpt" },
    place && [span({ class: "chip" }, t(`TEXT_SOURCE_${place}`)), " "],
    bdi(
      {},
      stripDirection(before),
      matched && mark({}, stripDirection(matched)),
      stripDirection(after),
    ),
  );
}

/** @param {Api.ChatHit} hit @param {Record<string, string>} names The agents' names. */
function renderHit(hit, names) {
  const { chatId, snippet = {}, rating = 0, comment, agentIds = [], language } = hit;
  const timeMs = parseTimestamp(hit.closedAt ?? hit.arrivedAt);
  const time =
    now.peek() - timeMs < RECENT_MS ? formatMoment(timeMs, now.peek()) : formatDate(timeMs);
  const reason = REASONS.slice(1).find((name) => hit.closeReason === `CLOSE_REASON_${name}`);
  const facts = joinParts(
    queueName(hit.queueId),
    agentIds.map((id) => names[id] || id).join(", "),
    language && formatLanguage(language),
  );
  const found = snippet.matched && snippet.number;
  const message = found ? `${snippet.source === "TEXT_SOURCE_NOTES" ? -found : found}` : "";
  const link = a(
    { href: locatePage("transcript", { chat: chatId, message }) },
    div(
      { class: "row" },
      strong({ class: "clipped" }, bdi({}, nameVisitor(hit))),
      !hit.closedAt && span({ class: "chip open" }, namePhase(hit)),
      rating > 0 && renderRating(rating),
      reason && span({ class: "chip soon" }, t(`CLOSE_REASON_${reason}`)),
      hit.tags?.map((tag) => bdi({ class: "chip" }, tag)),
      span({ class: "soft far" }, joinParts(facts, time)),
    ),
    renderSnippet(snippet),
    comment &&
      snippet.source !== "TEXT_SOURCE_COMMENT" &&
      p({ class: "excerpt soft" }, tags.q({ dir: "auto" }, stripDirection(comment))),
  );
  return li({ key: chatId }, link);
}

/** @param {Api.SearchChatsResponse} response @param {Params} params */
function renderHits({ chats = [], nextPageToken, store, agentNames: names = {} }, params) {
  if (!chats.length && !nextPageToken) {
    const hint = Object.keys(params).length ? t("noHitsHint") : t("noChatsHint");
    return (
      store?.complete &&
      div({ class: "card empty" }, strong({}, t("noHits")), p({ class: "soft" }, hint))
    );
  }

  const locate = (after = "") => locatePage("history", { ...params, after });
  return [
    ol(
      { class: "card hits" },
      chats.map((hit) => renderHit(hit, names)),
    ),
    div(
      { class: "row" },
      params.after && a({ class: "link", href: locate() }, t("newest")),
      nextPageToken && a({ class: "link far", href: locate(nextPageToken) }, t("older")),
    ),
  ];
}

/** @param {PageProps} props */
export function Page({ params }) {
  useDirectory();
  const request = buildRequest(params);
  const load = useLoad(() => call("HistoryService/SearchChats", request), request);
  const filters = useFilters(
    "history",
    params,
    (changes) => ({ ...params, ...changes, after: "" }),
    load.error,
  );
  // The link to the next page is at the end of the list, and the reader goes on at its start.
  useEffect(() => {
    if (!document.activeElement?.closest("form, nav")) focusTitle();
  }, [params.after]);

  const { chats = [], nextPageToken, store } = load.value ?? {};
  const summary = load.value && t(nextPageToken ? "shownOfMore" : "shown", { count: chats.length });
  return main(
    { class: "page history" },
    div(
      { class: "row title" },
      h1({}, deskText("page_history")),
      p({ class: "soft", role: "status" }, load.isLoading ? t("loading") : summary),
      Object.keys(params).length > 0 &&
        a({ class: "link far", href: locatePage("history") }, t("clear")),
    ),
    renderForm(filters),
    params.figure && renderFigure(params, filters),
    h(StoreNotices, { status: store, reload: load.reload, hint: t("hitsMissing") }),
    !findInvalidParam(load.error) && renderFailure(load),
    load.value &&
      div({ class: "stack results", "aria-busy": load.isLoading }, renderHits(load.value, params)),
  );
}

// Low ratings, the weekly sample and the reviews. Agents see only their own reviews.
import { useSignal } from "@preact/signals";
import { h } from "preact";
import { call } from "../../shared/api.js";
import { stripDirection } from "../../shared/content.js";
import { tags } from "../../shared/elements.js";
import { queueName } from "../../shared/names.js";
import { parseTimestamp } from "../../shared/time.js";
import { locale } from "../../shared/words.js";
import { renderButton } from "../../desk/controls.js";
import { locatePage, openPage } from "../../desk/pages.js";
import { lowRatings, markReviewSeen, readLowRatings } from "../../desk/quality.js";
import { isSupervisor, me } from "../../desk/state.js";
import { t as deskText } from "../../desk/text.js";
import { renderFailure, useLoad } from "../load.js";
import { openFollowUp } from "./follow-up.js";
import {
  formatWhen,
  renderAnswer,
  renderReview,
  renderScore,
  renderText,
  resolveRating,
  t,
} from "./parts.js";

/** @import { ComponentChildren } from "preact" */

const { a, article, bdi, div, h1, h2, main, p, section, small, table, tbody, td, th, thead } = tags;
const { tr } = tags;

const DAY_MS = 86_400_000;
const days = new Intl.DateTimeFormat(locale, { dateStyle: "medium", timeZone: "UTC" });

/** @param {string | undefined} chat @param {string} text */
const renderChatLink = (chat, text) =>
  a({ class: "link", href: locatePage("transcript", { chat }) }, text);

/** @param {Parameters<typeof t>[0][]} headings @param {ComponentChildren[][]} rows */
function renderTable(headings, rows) {
  const head = tr({}, ...headings.map((heading) => th({ scope: "col" }, t(heading))));
  const body = rows.map((cells) => tr({}, ...cells.map((cell) => td({}, cell))));
  return div({ class: "scrolls" }, table({}, thead({}, head), tbody({}, body)));
}

/** Explains an empty list. @param {{ status?: Api.StoreStatus } | undefined} list @param {string} text */
function renderEmpty(list, text) {
  if (!list) return;
  return list.status?.complete
    ? p({ class: "soft" }, text)
    : p({ class: "banner soon", role: "status" }, t("rebuilding"));
}

/**
 * Reads the first page of a list, and further ones on request.
 * @template {{ nextPageToken?: string }} Page
 * @param {(pageToken: string) => Promise<Page>} read
 */
function usePages(read) {
  const load = useLoad(() => read(""));
  const later = useSignal(/** @type {Page[]} */ ([]));
  const pages = load.value ? [load.value, ...later.value] : [];
  const token = pages.at(-1)?.nextPageToken;
  const run = async () => (later.value = [...pages.slice(1), await read(token ?? "")]);
  return { load, pages, more: token && div({}, renderButton({ label: t("more"), run })) };
}

function LowRatings() {
  const load = useLoad(readLowRatings);
  const list = lowRatings.value;
  const rows = list?.ratings?.map(({ chatId, queueId, agentName, visitorName, answer }) => [
    [renderAnswer(answer), renderText(answer?.comment)],
    renderChatLink(chatId, stripDirection(visitorName ?? t("openChat"))),
    bdi({}, agentName),
    bdi({}, queueName(queueId)),
    formatWhen(answer?.answeredAt),
    div(
      { class: "row" },
      renderButton({ label: t("followUp"), run: () => openFollowUp(chatId) }),
      renderButton({ label: t("resolve"), run: () => resolveRating(chatId) }, "quiet"),
    ),
  ]);
  return section(
    { class: "card low-ratings", "aria-labelledby": "low-ratings" },
    h2({ id: "low-ratings" }, t("lowRatings")),
    renderFailure(load),
    rows
      ? renderTable(["rating", "chat", "agent", "queue", "time", "action"], rows)
      : renderEmpty(list, t("noLowRatings")),
    list?.hasMore && p({ class: "soft" }, t("olderRatings")),
  );
}

/** @param {{ weeksAgo: number }} props */
function Sample({ weeksAgo }) {
  const { load, pages, more } = usePages((pageToken) =>
    call("QualityService/ListReviewSample", { weeksAgo, pageToken, actor: me.value.name }),
  );
  const chats = pages.flatMap((page) => page.chats ?? []);
  const rows = chats.map(({ chatId, queueId, agentName, closedAt, review }) => [
    bdi({}, agentName),
    renderChatLink(chatId, formatWhen(closedAt)),
    bdi({}, queueName(queueId)),
    review ? renderScore(review) : t("notReviewed"),
  ]);
  const start = parseTimestamp(load.value?.weekStartsAt);
  return [
    start > 0 && p({}, days.formatRange(start, start + 6 * DAY_MS)),
    weeksAgo === 0 && p({ class: "soft" }, t("runningWeek")),
    renderFailure(load),
    rows.length
      ? renderTable(["agent", "chat", "queue", "review"], rows)
      : renderEmpty(load.value, t("noSample")),
    more,
  ];
}

/** @param {number} weeksAgo */
function renderSample(weeksAgo) {
  /** @param {number} week */
  const showWeek = (week) => () => openPage("quality", { week: String(week) });
  return section(
    { class: "card", "aria-labelledby": "sample" },
    div(
      { class: "row" },
      h2({ id: "sample" }, t("sample")),
      renderButton({ label: t("earlier"), run: showWeek(weeksAgo + 1) }, "far"),
      weeksAgo > 0 && renderButton({ label: t("later"), run: showWeek(weeksAgo - 1) }),
    ),
    h(Sample, { key: weeksAgo, weeksAgo }),
  );
}

/** @param {Api.Review} review */
function renderListedReview(review) {
  const comments = review.comments?.map(({ number = 0, text }) =>
    div({ class: "remark" }, small({}, t("onMessage", { number })), renderText(text)),
  );
  return article(
    { class: "card" },
    renderReview(review),
    comments,
    p({}, renderChatLink(review.chatId, t("openChat"))),
  );
}

/** Lists the reviews of one agent, or of the supervisor's queues. @param {{ agentId: string }} props */
function Reviews({ agentId }) {
  const { load, pages, more } = usePages(async (pageToken) => {
    const request = { agentId, pageToken, actor: me.value.name };
    const page = await call("QualityService/ListReviews", request);
    if (agentId && !pageToken && page.reviews) markReviewSeen(page.reviews[0]);
    return page;
  });
  const reviews = pages.flatMap((page) => page.reviews ?? []);
  const id = agentId ? "own-reviews" : "reviews";
  return section(
    { class: "stack", "aria-labelledby": id },
    h2({ id }, t(agentId ? "ownReviews" : "reviews")),
    renderFailure(load),
    reviews.length
      ? div({ class: "reviews" }, reviews.map(renderListedReview))
      : renderEmpty(load.value, t("noReviews")),
    more,
  );
}

/** @param {import("../../desk/pages.js").PageProps} props */
export function Page({ params: { week = "1" } }) {
  const { agentId } = me.value;
  const weeksAgo = /^\d{1,3}$/.test(week) ? Number(week) : 1;
  return main(
    { class: "page quality" },
    h1({}, isSupervisor.value ? t("title") : deskText("myReviews")),
    isSupervisor.value && [h(LowRatings, {}), renderSample(weeksAgo)],
    agentId && h(Reviews, { agentId }),
    isSupervisor.value && h(Reviews, { agentId: "" }),
  );
}

// The texts of the quality pages, and the views of an answer and a review.
import { call } from "../../shared/api.js";
import { stripDirection } from "../../shared/content.js";
import { tags } from "../../shared/elements.js";
import { parseTimestamp } from "../../shared/time.js";
import { loadWords, locale } from "../../shared/words.js";
import { renderBadge, renderPerson } from "../../desk/kit/kit.js";
import { addStyles } from "../../desk/styles.js";
import { readLowRatings } from "../../desk/quality.js";
import { checkSignIn, me, sendCommand } from "../../desk/state.js";
import { formatDate, joinParts } from "../../desk/text.js";
import styles from "./review.css";

/** @typedef {typeof import("../../words/manage/en.json")["quality"]} Words */

const { bdi, dd, div, dl, dt, p, span, strong } = tags;

/** @type {import("../../shared/words.js").Translate<Words>} */
export const t = await loadWords("manage", { section: "quality" });
addStyles(styles);

/** The highest score of each survey. @type {Record<string, number>} */
const BEST_SCORES = { CSAT: 5, NPS: 10, CES: 7 };

/** @param {Api.Timestamp | undefined} at */
export const formatWhen = (at) => formatDate(parseTimestamp(at));

/** Translates a question of the built-in scorecard. @param {Api.ScorecardQuestion} [question] */
export function nameQuestion({ id = "", text = "" } = {}) {
  const [, name] = id.match(/^default\.(understood|correct|tone|next|privacy)$/) ?? [];
  return name ? t(/** @type {keyof Words} */ (`question_${name}`)) : text;
}

/** @param {Api.Grade | undefined} grade */
export const nameGrade = (grade) => t(/** @type {keyof Words} */ (grade));

/** @param {string | undefined} text */
export const renderText = (text) =>
  text && p({ class: "written", dir: "auto" }, stripDirection(text));

/** @param {Api.SurveyAnswer} [answer] */
export function renderAnswer({ kind = "SURVEY_KIND_CSAT", score = 0, low } = {}) {
  const name = kind.replace("SURVEY_KIND_", "");
  const text = t("score", { score, best: BEST_SCORES[name] });
  return renderBadge(joinParts(name, text), low ? "now" : "");
}

/** @param {Api.Review} review */
export function renderScore({ score = 0, failed }) {
  const percent = (score / 100).toLocaleString(locale, { style: "percent" });
  return strong({ class: failed ? "now" : "" }, joinParts(percent, failed && t("failed")));
}

/** Renders a review without its comments on messages. @param {Api.Review} review */
export function renderReview(review) {
  const { agentName, reviewer, reviewedAt, handPicked, grades = [], summary } = review;
  return [
    div(
      { class: "row" },
      renderPerson({ name: agentName ?? "", size: 24 }, strong({}, bdi({}, agentName))),
      renderBadge(t(handPicked ? "handPicked" : "sampled")),
      span({ class: "far" }, renderScore(review)),
    ),
    p({ class: "soft" }, bdi({}, reviewer), " · ", formatWhen(reviewedAt)),
    dl(
      { class: "grades" },
      grades.map(({ question, grade }) => [
        dt({ dir: "auto" }, nameQuestion(question)),
        dd({ class: grade === "GRADE_NO" ? "now" : "" }, nameGrade(grade)),
      ]),
    ),
    renderText(summary),
  ];
}

/** Takes a low rating off the list of all supervisors. @param {string | undefined} chatId */
export async function resolveRating(chatId) {
  const request = { chatId, actor: me.value.name };
  const quality = await sendCommand(() => call("QualityService/ResolveLowRating", request));
  await readLowRatings().catch(checkSignIn);
  return quality;
}

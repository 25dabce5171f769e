// Runs a plan on the node, and shows its progress. The Settings page also uses it.
import { signal } from "@preact/signals";
import { ApiError, watch } from "../../shared/api.js";
import { tags } from "../../shared/elements.js";
import { renderButton } from "../../desk/controls.js";
import { addStyles } from "../../desk/styles.js";
import { checkSignIn } from "../../desk/state.js";
import { t as desk } from "../../desk/text.js";
import { formatShare, t } from "./text.js";
import styles from "./plan.css";

/**
 * @typedef {object} PlanState
 * @property {"running" | "done" | "failed" | "cancelled"} phase
 * @property {boolean} [isWaiting] Another caller's plan runs first.
 * @property {number} [percent] The progress.
 * @property {Api.Plan} [plan] The plan so far, once it has figures.
 * @property {Api.PlanProblem} [problem] The plan has failed.
 * @property {ApiError} [error] The call has failed.
 */
/** @typedef {ReturnType<typeof startPlan>} PlanRun */

const { div, progress, span } = tags;

addStyles(styles);

/** Starts a plan. Call `cancel` once nobody needs it. @param {Api.RunPlanRequest} request */
export function startPlan(request) {
  const state = signal(/** @type {PlanState} */ ({ phase: "running" }));
  let hasStarted = false;

  /** @param {Partial<PlanState>} changes */
  function update(changes) {
    if (state.peek().phase === "running") state.value = { ...state.peek(), ...changes };
    if (state.peek().phase !== "running") stream.close();
  }

  /** @param {Api.RunPlanResponse} response */
  function onMessage({ plan, waiting: isWaiting }) {
    hasStarted = true;
    if (plan?.problem) return update({ phase: "failed", problem: plan.problem });

    const percent = plan?.progress;
    const phase = percent === 100 ? "done" : "running";
    update({ phase, percent, isWaiting, plan: plan?.runs || phase === "done" ? plan : undefined });
  }

  const buildRequest = () => (hasStarted ? { reconnecting: true } : request);
  const stream = watch("PlanService/RunPlan", buildRequest, onMessage, {
    onEnd: (error) => update({ phase: "failed", error: checkSignIn(error ?? new ApiError({})) }),
  });
  return { request, state, cancel: () => update({ phase: "cancelled" }) };
}

/** @param {Api.PlanProblem} problem */
function describeProblem({ kind, text = "", values = [] }) {
  const [first, second] = values.map(Number);
  switch (kind) {
    case "PLAN_PROBLEM_KIND_SHORT_HISTORY":
      return t("shortHistory", { number: first, minimum: second });
    case "PLAN_PROBLEM_KIND_INVALID_VOLUMES":
      return t("invalidLine", { line: values[0] });
    case "PLAN_PROBLEM_KIND_NO_WORK":
    case "PLAN_PROBLEM_KIND_INTERRUPTED":
    case "PLAN_PROBLEM_KIND_REPLACED":
    case "PLAN_PROBLEM_KIND_TOO_LARGE":
      return t(kind);
    default:
      return desk("failed", { message: text });
  }
}

/** Words the failure of a plan. Returns "" if it has not failed. @param {PlanState} state */
export function describePlanFailure({ problem, error }) {
  if (!error) return problem ? describeProblem(problem) : "";

  const { code, message } = error;
  return code === "unavailable" ? desk("unreachable") : desk("failed", { message });
}

/** Shows the progress of a running plan, with a button that cancels it. @param {PlanRun} run */
export function renderProgress({ state, cancel }) {
  const { phase, percent = 0, isWaiting } = state.value;
  if (phase !== "running") return;

  return div(
    { class: "row plan-progress" },
    span({ role: "status" }, t(isWaiting ? "waiting" : "replaying")),
    progress({ max: 100, value: percent, "aria-label": t("replaying") }),
    span({ class: "soft", "aria-hidden": true }, formatShare(percent)),
    renderButton({ label: desk("cancel"), run: cancel }),
  );
}

// The banner at a shift's end, and the sheet "Before you go". The sheet stands beside the open
// chat, so that the agent can still reply. It also serves an agent who stops work early.
import { computed, signal } from "@preact/signals";
import { h } from "preact";
import { isComposing } from "../../shared/composer.js";
import { tags } from "../../shared/elements.js";
import { parseTimestamp } from "../../shared/time.js";
import { formatTime, locale } from "../../shared/words.js";
import { notifyQuietly } from "../alerts.js";
import { findChat, selected } from "../chats.js";
import { now } from "../clock.js";
import { ACCEPT_KEY } from "../commands.js";
import { isSendable } from "../composer.js";
import { renderButton, renderIconButton } from "../controls.js";
import { Offers } from "../inbox/offers.js";
import { renderSun } from "../inbox/status.js";
import { renderEmpty, renderIcon } from "../kit/kit.js";
import { focusTitle, openPage, shownPage } from "../pages.js";
import { addStyles } from "../styles.js";
import { announce, attempt, isNarrow } from "../state.js";
import { t as desk, joinParts } from "../text.js";
import { agent, offers, perform, setPresence } from "../work.js";
import { LeftOpenChats, leftOpenChats } from "./left-open.js";
import {
  HAND_OVER,
  confirmPlan,
  findChoice,
  findSummary,
  isOpen,
  isShiftEnding,
  plan,
  refreshPlan,
  rows,
} from "./plan.js";
import { PlanRow, describeTime } from "./row.js";
import { t } from "./text.js";
import styles from "./handover.css";

/** @import { Command } from "../controls.js" */

const { bdi, div, h1, h2, p, section, span, strong, ul } = tags;

addStyles(styles);

export { isOpen };

/**
 * The keys for the palette and for an offer also work in the sheet. The desk's other keys would
 * send the open chat's reply, or move the cursor there in the middle of a private summary.
 */
const SHARED_KEYS = ["K", ACCEPT_KEY];

/** "Stop work" or "Sign out", if one of them has opened the sheet. */
const exit = signal(/** @type {Command | undefined} */ (undefined));
const isBusy = signal(false);
const failure = signal("");

const hasChanges = computed(() =>
  rows.value.some((row) => findSummary(row) || (!row.hasLeft && findChoice(row) !== row.choice)),
);
/** True if the banner has something to ask. */
export const isDue = computed(() => {
  const { endsAt, needsDecision } = plan.value;
  return Boolean(isShiftEnding.value && endsAt && (needsDecision || hasChanges.value));
});

const describeEnd = () => t("endsAt", { time: formatTime(parseTimestamp(plan.value.endsAt)) });
isDue.subscribe((due) => due && notifyQuietly(describeEnd()));

/** @param {Command} [command] */
function openSheet(command) {
  exit.value = command;
  failure.value = "";
  isOpen.value = true;
  if (shownPage.value !== "inbox" || isNarrow.value) openPage("inbox");
  setTimeout(() => document.getElementById("handover-title")?.focus());
}

function closeSheet() {
  isOpen.value = false;
  setTimeout(() => {
    if (document.activeElement !== document.body) return;

    const opener = document.querySelector(".shift-end button");
    if (opener instanceof HTMLElement) opener.focus();
    else focusTitle();
  });
}

/** @type {Command} */
const PLAN = { label: t("plan"), icon: "sunset", run: () => openSheet() };

/** Offers the sheet also without a banner, to change a decision or to work longer. */
export const listCommands = () => (isShiftEnding.value && plan.value.mayExtend ? [PLAN] : []);

/** Runs a command that ends the work, after the sheet if a chat needs it. @param {Command} command */
export async function planExit(command) {
  await refreshPlan();
  const isUnsettled = rows.value.some(
    ({ id, live, decided, choice }) =>
      live || (!decided && (choice === HAND_OVER || findChat(id)?.isOwned)),
  );
  const mayOwe = leftOpenChats.value.length > 0;
  return isUnsettled || mayOwe || hasChanges.value ? openSheet(command) : command.run();
}

export function Banner() {
  const minutes = Math.ceil((parseTimestamp(plan.value.endsAt) - now.value) / 60_000);
  const when = new Intl.RelativeTimeFormat(locale).format(Math.min(minutes, 10), "minute");
  // A screen reader would read each minute of the countdown aloud.
  const countdown = [
    span({ "aria-hidden": true }, t("endsIn", { when })),
    span({ class: "visually-hidden" }, describeEnd()),
  ];
  const reminder = hasChanges.value && !isOpen.value && ` · ${t("unconfirmed")}`;
  return div(
    { class: "notice shift-end" },
    renderIcon("sunset"),
    p({}, minutes > 0 ? countdown : t("ended"), reminder),
    renderButton({ ...PLAN, icon: undefined }),
  );
}

/** @param {Api.HandoverRegion} office @param {import("preact").ComponentChildren} detail */
function renderOffice({ name, timeZone }, detail) {
  let time = "";
  try {
    time = formatTime(now.value, timeZone);
  } catch {
    // The browser's list of zones is older than the node's.
  }
  return div(
    {},
    p({}, strong({}, bdi({}, name)), " ", bdi({ class: "soft" }, time)),
    p({ class: "soft small" }, detail),
  );
}

/** @param {Api.HandoverRegion} office @param {0 | 1} closedShare The sun's place after hours. */
function renderOfficeSun({ open, dayStartsAt, dayEndsAt }, closedShare) {
  const [from, to] = [dayStartsAt, dayEndsAt].map((at) => parseTimestamp(at));
  const share = open && to > from ? (now.value - from) / (to - from) : closedShare;
  return renderSun(Math.max(0, Math.min(share, 1)));
}

function Offices() {
  const { ownRegion: own = {}, nextRegion: next = own, backAt } = plan.value;
  const { open, dayStartsAt, agentsFree: count = 0 } = next;
  const state =
    open || count
      ? [t("atWork"), " · ", strong({}, t("free", { count }))]
      : dayStartsAt && describeTime("opens", dayStartsAt);
  return div(
    { class: "handover-offices" },
    renderOffice(own, backAt && describeTime("back", backAt)),
    renderOfficeSun(own, 1),
    next.regionId !== own.regionId && [
      renderIcon("arrow-right"),
      renderOfficeSun(next, 0),
      renderOffice(next, state),
    ],
  );
}

/** Confirms the sheet, and goes on only if every row succeeded. @param {() => unknown} proceed */
async function confirm(proceed) {
  if (isBusy.value) return;

  isBusy.value = true;
  await attempt(async () => {
    // The freed slots must not fill again.
    const isLeaving = exit.value && agent.value.presence === "PRESENCE_AVAILABLE";
    if (isLeaving) await setPresence("PRESENCE_FINISHING");

    failure.value = (await confirmPlan()).slice(0, 3).join(" ");
    if (failure.value) return;

    await proceed();
    closeSheet();
  }, failure).finally(() => (isBusy.value = false));
}

async function extendShift() {
  await perform({ extendShift: {} });
  closeSheet();
  announce(t("extended"));
}

/** Returns the main command, and the other one. @param {number} count @param {boolean} finishes */
function listFootCommands(count, finishes) {
  const handOver = count > 0 && t("handOverChats", { count });
  const stay = () => confirm(() => announce(t("confirmed")));
  if (!exit.value) {
    const other = plan.value.mayExtend && { label: t("extend"), run: extendShift };
    return { main: { label: handOver || t("confirm"), run: stay }, other };
  }

  const { label, run } = exit.value;
  const leave = { label, run: () => confirm(run) };
  if (finishes) return { main: { label: handOver || t("finishFirst"), run: stay }, other: leave };
  return { main: { ...leave, label: joinParts(handOver, label) } };
}

function Foot() {
  const own = rows.value.filter((row) => !row.hasLeft);
  const staying = own.filter((row) => findChoice(row) !== HAND_OVER);
  const finishes = staying.some((row) => row.live);
  const { main, other } = listFootCommands(own.length - staying.length, finishes);
  const tally = staying.length > 0 && t("staying", { count: staying.length });
  // Accept and Send outrank the sheet.
  const isOutranked = offers.value.length > 0 || (selected.value && isSendable(selected.value));
  return div(
    { class: "row handover-foot" },
    failure.value && p({ class: "now", role: "alert" }, failure.value),
    exit.value && finishes && p({ class: "soft small" }, t("exitWarning")),
    other && renderButton(other),
    div(
      { class: "row far" },
      span({ class: "soft small", role: "status" }, isBusy.value ? desk("sending") : tally),
      renderButton(main, isOutranked ? "" : "primary"),
    ),
  );
}

/** @param {KeyboardEvent} event */
function onKeyDown(event) {
  if (event.key === "Escape" && !isComposing(event)) closeSheet();

  const isShared =
    (event.ctrlKey || event.metaKey) &&
    SHARED_KEYS.some((key) => event.key.toUpperCase() === key || event.code === `Key${key}`);
  if (!isShared) event.stopPropagation();
}

export function Sheet() {
  // In a narrow window, the sheet takes the place of the list, with its title and its offers.
  const isAlone = isNarrow.value;
  const list = rows.value.map((row) => h(PlanRow, { key: row.id, row, isBusy: isBusy.value }));
  return section(
    {
      class: "handover",
      role: isAlone ? "main" : undefined,
      "aria-labelledby": "handover-title",
      // A click between the fields keeps the keys in the sheet.
      tabIndex: -1,
      onKeyDown,
    },
    div(
      { class: "page-head" },
      (isAlone ? h1 : h2)({ id: "handover-title", tabIndex: -1 }, t("title")),
      renderIconButton("x", desk("close"), closeSheet),
    ),
    div(
      { class: "handover-body" },
      h(Offices, {}),
      list.length > 0 && ul({}, list),
      !list.length && !leftOpenChats.value.length && renderEmpty("circle-check", t("nothing")),
      h(LeftOpenChats, {}),
    ),
    isAlone && h(Offers, {}),
    h(Foot, {}),
  );
}

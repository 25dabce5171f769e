// The card below the thread that explains each state, the forms, and the menu.
import { signal } from "@preact/signals";
import { call } from "../shared/api.js";
import { icon, tags } from "../shared/elements.js";
import { parseDuration, parseTimestamp, toTimestamp } from "../shared/time.js";
import { formatDuration, locale } from "../shared/words.js";
import {
  RECONNECT_TIMEOUT_MS,
  changeChat,
  chat,
  draft,
  ended,
  files,
  findQueue,
  firstTexts,
  forgetChat,
  notice,
  outlook,
  readClock,
  report,
  sendDraft,
  sound,
  t,
  view,
} from "./state.js";

/** @import { ComponentChildren } from "preact" */

const { button, circle, details, div, form, h2, input, label, option, p, path } = tags;
const { select, small, strong, summary, svg, textarea } = tags;
const HOUR_MS = 3_600_000;
const dates = new Intl.DateTimeFormat(locale, {
  weekday: "short",
  day: "numeric",
  month: "short",
  hour: "numeric",
  minute: "2-digit",
});
const busy = signal(false);

/** Runs one action at a time, and returns to the chat. @param {() => Promise<unknown>} action */
async function perform(action) {
  if (busy.value) return;
  busy.value = true;
  notice.value = "";
  await action().then(() => (view.value = "chat"), report);
  busy.value = false;
}

/** @param {ComponentChildren[]} children */
const drawCard = (...children) => div({ class: "card" }, ...children);

/** @param {"leaveMessage" | "callBack" | "email"} target */
const drawLink = (target, style = "") =>
  button({ class: style, onClick: () => (view.value = target) }, t(target));

/**
 * @param {Parameters<typeof t>[0]} title
 * @param {(form: HTMLFormElement) => Promise<unknown>} submit
 * @param {ComponentChildren[]} fields
 */
function drawForm(title, submit, ...fields) {
  return form(
    {
      class: "card",
      onSubmit(event) {
        event.preventDefault();
        perform(() => submit(event.currentTarget));
      },
    },
    h2({}, t(title)),
    ...fields,
    button({ class: "primary" }, t(busy.value ? "sending" : "submit")),
  );
}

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

/** Lists the opening hours as pairs of times. */
const listHours = () =>
  findQueue()?.hours?.map((span) => [parseTimestamp(span.startsAt), parseTimestamp(span.endsAt)]);

/** @param {Api.Timestamp | undefined} opensAt */
function drawClosed(opensAt) {
  const { contact, chatId, callBackAt } = chat.value;
  const due = parseTimestamp(callBackAt ?? opensAt);
  const future = due > readClock();
  const hours = listHours()?.map(([from, to]) => p({}, dates.formatRange(from, to)));
  return drawCard(
    !chatId && drawSun(false),
    h2({}, future ? t(callBackAt ? "callsAt" : "opens", { time: dates.format(due) }) : t("later")),
    future && p({}, t("yourTime", { duration: formatDuration(due - readClock()) })),
    contact
      ? p({}, t("willReply", { contact }))
      : [drawLink("leaveMessage", "primary"), drawLink("callBack")],
    hours && details({}, summary({}, t("hours")), hours),
  );
}

function drawOutlook() {
  const { availability, expectedWait, opensAt } = outlook.value;
  switch (availability) {
    case undefined:
      return;
    case "AVAILABILITY_CLOSED":
    case "AVAILABILITY_UNSTAFFED":
      return drawClosed(opensAt);
    case "AVAILABILITY_FULL":
      return drawCard(h2({}, t("full")), p({}, t("fullHelp")));
  }
  const wait = availability === "AVAILABILITY_OPEN" ? t("free") : describeWait(expectedWait);
  return drawCard(drawSun(true), h2({}, t("welcome")), p({}, wait));
}

function drawRating() {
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
  return drawForm(
    "rate",
    ({ rating, comment }) =>
      changeChat("RateChat", { rating: Number(rating.value), comment: comment.value }),
    div({ class: "stars", role: "radiogroup", "aria-label": t("rate") }, stars),
    label({}, t("comment"), textarea({ name: "comment", dir: "auto", maxLength: 1000 })),
  );
}

/** @param {string} [style] */
function drawTranscriptLink(style) {
  async function save() {
    const { url } = await call("FileService/CreateTranscriptLink", { chatId: chat.value.chatId });
    Object.assign(document.createElement("a"), {
      href: url,
      download: "",
      target: "_blank",
    }).click();
  }
  return button({ class: style, onClick: () => perform(save) }, t("transcript"));
}

export function drawState() {
  const { phase, position, expectedWait, dueAt, opensAt, contact, rating, closeReason } =
    chat.value;
  if (firstTexts.value.length || phase === "CHAT_PHASE_ACTIVE") return;
  if (!phase) return drawOutlook();
  if (/ABANDONED|EXPIRED/.test(closeReason ?? "")) return drawCard(p({}, t("unanswered")));
  if (ended.value)
    return [rating ? drawCard(h2({}, t("thanks"))) : drawRating(), drawTranscriptLink("plain")];
  if (phase === "CHAT_PHASE_ESCALATED") return drawCard(p({}, t("escalated")));
  if (phase === "CHAT_PHASE_DEFERRED" || contact) return drawClosed(opensAt ?? dueAt);
  return drawCard(
    position
      ? [
          h2({}, strong({}, position.toLocaleString(locale)), t("place")),
          p({}, describeWait(expectedWait)),
        ]
      : h2({}, t("next")),
    small({}, t("mayLeave", { duration: formatDuration(RECONNECT_TIMEOUT_MS) })),
    drawLink("leaveMessage", "plain"),
  );
}

/** Offers the next full hours in which the queue is open. */
function drawCallTimes() {
  const first = new Date(readClock() + 1.25 * HOUR_MS).setMinutes(0, 0, 0);
  const times = Array.from({ length: 168 }, (_, hour) => first + hour * HOUR_MS)
    .filter(
      (ms) => listHours()?.some(([from, to]) => from <= ms && ms < to) ?? findQueue().alwaysOpen,
    )
    .slice(0, 24)
    .map((ms) => option({ key: ms, value: ms }, dates.format(ms)));
  return label({}, t("when"), select({ name: "time" }, option({ value: 0 }, t("soonest")), times));
}

/** @param {"email" | "tel"} type */
function drawContact(type) {
  return label(
    {},
    t(type === "tel" ? "phone" : "address"),
    input({
      name: "contact",
      type: /** @type {"tel"} */ (type),
      autocomplete: type,
      required: true,
      maxLength: 250,
    }),
  );
}

/** Draws the menu or a form in place of the thread. */
export function drawView() {
  const { chatId } = chat.value;
  if (view.value === "menu") {
    return drawCard(
      button({ onClick: () => (sound.value = !sound.value) }, t(sound.value ? "mute" : "unmute")),
      chatId && [
        drawTranscriptLink(),
        files.value.email && chat.value.answeredAt && drawLink("email"),
        ended.value
          ? button({ onClick: () => perform(forgetChat) }, t("forget"))
          : button({ onClick: () => perform(() => changeChat("LeaveChat")) }, t("end")),
      ],
    );
  }
  if (view.value === "email") {
    return drawForm(
      "email",
      async ({ contact }) => {
        const request = { requestId: crypto.randomUUID(), chatId, address: contact.value };
        await call("FileService/EmailTranscript", request);
        notice.value = t("emailed");
      },
      drawContact("email"),
    );
  }
  const calling = view.value === "callBack";
  return drawForm(
    view.value,
    async ({ contact, time }) => {
      await sendDraft();
      if (chat.value.chatId)
        await changeChat("LeaveMessage", {
          contact: contact.value,
          callBackAt: toTimestamp(Number(time?.value ?? 0)),
        });
    },
    label(
      {},
      t("message"),
      textarea({
        value: draft.value,
        dir: "auto",
        rows: 3,
        required: !chatId,
        onInput: (event) => (draft.value = event.currentTarget.value),
      }),
    ),
    drawContact(calling ? "tel" : "email"),
    calling && drawCallTimes(),
  );
}

// The dialogs that act on a chat or an offer.
import { signal } from "@preact/signals";
import { call } from "../shared/api.js";
import { tags } from "../shared/elements.js";
import { queueName, regionName } from "../shared/names.js";
import { parseTimestamp } from "../shared/time.js";
import { now } from "./clock.js";
import { openForm, openPicker, renderChoices, renderField } from "./controls.js";
import { readTranscript } from "./feed.js";
import { announce, checkSignIn, directory, findQueue, readLiveDesk, sendCommand } from "./state.js";
import { closeChat, moveChat } from "./supervision.js";
import { formatLanguage, formatMoment, joinParts, t } from "./text.js";
import { endChat, reportCrossing } from "./turn.js";
import { declineOffer, leaveChat, perform } from "./work.js";

/** @import { ComponentChildren } from "preact" */
/** @import { Command } from "./controls.js" */
/** @import { DeskChat } from "./chats.js" */
/** @import { DeskOffer } from "./work.js" */

export const renderNoteField = () => renderField(t("noteForNext"), { name: "note" });

/** @typedef {(colleague: Api.Colleague) => number} Ranking Lower comes first; Infinity = never. */
/**
 * @typedef {object} Wishes
 * @property {Ranking} [rank]
 * @property {Api.Chat} [chat] The chat that changes hands.
 * @property {string} [chatId] The chat that stays, and gets a second agent.
 */
/** @typedef {{ to: Api.Destination, hold?: Api.ChatHold, isDeserted?: boolean, isBot?: boolean }} Target */
/** @typedef {(target: Target, title: string, hint: ComponentChildren) => void} OnPick */
/** @typedef {Omit<Command, "run"> & Target} Choice */

/** @param {Api.Timestamp | undefined} at */
const formatAt = (at) => formatMoment(parseTimestamp(at), now.peek());

/** Says when the receiver of a hold is next at work. @param {Api.ChatHold} hold */
function describeStart({ expectedAt, agentId }) {
  // The desk's clock lags by up to a tick.
  const isLater = parseTimestamp(expectedAt) > now.peek() + 60_000;
  return isLater ? t("atWorkFrom", { time: formatAt(expectedAt) }) : agentId && t("awayNow");
}

/** Lists the speakers and the absent colleagues for whom a chat can wait. @param {Api.ChatHold[]} holds @returns {Choice[]} */
function listReceivers(holds, queueId = "") {
  return holds
    .filter((hold) => hold.agentId || (queueId && !hold.regionId))
    .map((hold) => {
      const { agentId, agentName: name = agentId ?? "" } = hold;
      if (agentId) return { label: name, person: name, to: { agentId }, hold };

      const label = t("anySpeaker", { language: formatLanguage(hold.language) });
      return { label, icon: "languages", to: { queueId }, hold };
    });
}

/** Says that nobody of a target is at work, or when somebody is. @param {Api.TransferTarget} target */
function describeAbsence({ staffed, staffedAt }) {
  if (staffed) return "";
  return staffedAt ? t("nobodyUntil", { time: formatAt(staffedAt) }) : t("nobodyNow");
}

/**
 * Describes a skill, a queue or a region.
 * @param {Api.TransferTarget} target
 * @param {Api.GetDeskResponse} desk
 * @returns {Choice}
 */
function describeTarget(target, { queues = [], possibleHolds = [] }) {
  const { to = {} } = target;
  const absence = describeAbsence(target);
  const base = { to, isDeserted: !target.staffed };

  if (to.skills) {
    const { skills = [], queueId } = to.skills;
    const label = joinParts(skills[0]?.skill, queueId && queueName(queueId));
    return { ...base, label, detail: joinParts(t("skill"), absence), icon: "graduation-cap" };
  }
  if (to.region) {
    const { regionId = "" } = to.region;
    const hold = possibleHolds.find((one) => one.regionId === regionId);
    const note = possibleHolds.length > 0 ? !hold && t("nobodyDue") : absence;
    const detail = joinParts(t("region"), note);
    return { ...base, label: regionName(regionId), detail, icon: "map-pin", hold };
  }

  const { open, waiting: count = 0 } = queues.find(({ queueId }) => queueId === to.queueId) ?? {};
  const state = joinParts(!open && t("closed"), absence) || t("waitingCount", { count });
  const detail = joinParts(t("queue"), state);
  return { ...base, label: queueName(to.queueId), detail, icon: "layers" };
}

/**
 * Lists colleagues with room, skills, queues and regions, and then those who are not at work.
 * @param {Api.GetDeskResponse} desk
 * @param {Wishes} wishes
 * @returns {Choice[]}
 */
function listDestinations(desk, { rank = () => 0, chat }) {
  const { colleagues = [], targets = [], queues } = desk;
  const possibleHolds = (chat && desk.possibleHolds) ?? [];
  const free = colleagues
    .filter(({ presence, offDuty }) => presence === "PRESENCE_AVAILABLE" && !offDuty)
    .filter(({ bot }) => chat || !bot)
    .filter((one) => !possibleHolds.some(({ agentId }) => agentId === one.agentId))
    .filter((one) => (chat?.mail && !one.bot) || (one.load ?? 0) < (one.capacity ?? 0))
    .filter((one) => rank(one) < Infinity)
    .sort((a, b) => rank(a) - rank(b));
  const teams = targets.map((target) => describeTarget(target, { queues, possibleHolds }));
  return [
    ...free.map(({ agentId, name = "", load = 0, capacity = 0, languages = [], bot }) => ({
      label: bot ? t("botName", { name }) : name,
      detail: joinParts(t("load", { load, capacity }), ...languages.map(formatLanguage)),
      person: name,
      to: { agentId },
      isBot: bot,
    })),
    ...teams.filter(({ to }) => to.skills),
    ...teams.filter(({ to }) => !to.skills),
    ...listReceivers(possibleHolds, chat?.queueId),
  ];
}

/** Warns of the wait that a choice causes. @param {Target} target */
function renderHint({ hold, isDeserted }) {
  const text = hold
    ? t("holdHint", { time: formatAt(hold.endsAt) })
    : isDeserted && t("nobodyHint");
  return text && tags.p({ class: "soft" }, text);
}

/**
 * @param {string} title
 * @param {OnPick} onPick
 * @param {Wishes} [wishes]
 */
export function pickDestination(title, onPick, wishes = {}) {
  const found = signal(directory.value);
  let newestSearch = "";
  function onSearch(search = "") {
    newestSearch = search;
    readLiveDesk(search, wishes.chat?.chatId ?? wishes.chatId).then((desk) => {
      if (search === newestSearch) found.value = desk;
    }, checkSignIn);
  }
  const list = () =>
    listDestinations(found.value, wishes).map((choice) => ({
      ...choice,
      detail: joinParts(choice.detail, choice.hold && describeStart(choice.hold)),
      run: () => onPick(choice, joinParts(title, choice.label), renderHint(choice)),
    }));
  onSearch();
  openPicker(title, { list, onSearch });
}

/** @param {DeskChat} chat */
export function openTransfer(chat) {
  const chatId = chat.id;
  const isLive = Boolean(chat.state.value.visitorPresent || chat.state.value.callBackAt);
  /** @type {OnPick} */
  function askForNote({ to, isDeserted, isBot }, title, hint) {
    const mayStay = chat.isOwned && chat.isVisitorPresent && !chat.isEmail && !isBot;
    // An agent who was told that nobody is there means the visitor to wait for that team.
    const takeBack = isLive && !isDeserted;
    const [warm, cold] = [{ accepted: t("transferWarm") }, { now: t("transferCold") }];
    openForm(title, {
      fields: [
        hint,
        renderNoteField(),
        mayStay && renderChoices("when", isDeserted ? { ...cold, ...warm } : { ...warm, ...cold }),
      ],
      action: t("transfer"),
      submit: ({ note, when }) =>
        when === "accepted"
          ? perform({ requestAssist: { chatId, purpose: "ASSIST_PURPOSE_HANDOVER", note, to } })
          : leaveChat(chat, { transferChat: { chatId, note, takeBack, ...to } }),
    });
  }
  pickDestination(t("transfer"), askForNote, { chat: chat.state.value });
}

/** @param {DeskChat} chat */
export function openAskColleague(chat) {
  /** @type {OnPick} */
  const askForKind = ({ to }, title) =>
    openForm(title, {
      fields: [
        renderNoteField(),
        renderChoices("kind", { advice: t("askAdvice"), join: t("askJoin") }),
      ],
      action: t("send"),
      submit: ({ note, kind }) => {
        const purpose = kind === "join" ? "ASSIST_PURPOSE_JOIN" : "ASSIST_PURPOSE_CONSULT";
        return perform({ requestAssist: { chatId: chat.id, purpose, note, to } });
      },
    });
  pickDestination(t("askColleague"), askForKind, { chatId: chat.id });
}

/**
 * @param {Api.Chat} chat
 * @param {{ rank?: Ranking, title?: string }} [options]
 */
export function openMove(chat, { title = t("transfer"), rank } = {}) {
  pickDestination(
    title,
    ({ to }, formTitle, hint) =>
      openForm(formTitle, {
        fields: [hint, renderNoteField()],
        action: t("transfer"),
        submit: ({ note }) => moveChat({ chatId: chat.chatId, to, note }),
      }),
    { rank, chat },
  );
}

/** @param {DeskChat} chat */
export function openEnd(chat) {
  // The dialog hides a message that arrives behind it.
  const seen = chat.seenNumber.value;
  openForm(t("closeQuestion", { name: chat.name }), {
    action: t("closeChat"),
    submit: () => endChat(chat, seen),
  });
}

/** @param {DeskChat} chat */
export function openCloseChat(chat) {
  const shown = chat.seenNumber.value;
  openForm(t("closeQuestion", { name: chat.name }), {
    fields: renderField(t("reason"), { name: "reason", required: true }),
    action: t("closeChat"),
    submit({ reason }) {
      // The dialog may have opened before the conversation had loaded.
      const seen = shown || chat.seenNumber.value;
      return reportCrossing(chat, seen, closeChat(chat, reason, seen));
    },
  });
}

/** Declines an offer. Asks for a reason if the queue has a list. @param {DeskOffer} offer */
export function openDecline(offer) {
  const reasons = findQueue(offer.chat.queueId)?.declineReasons;
  if (!reasons) return declineOffer(offer);
  const list = () => reasons.map((label) => ({ label, run: () => declineOffer(offer, label) }));
  openPicker(t("decline"), { list });
}

/** @param {DeskChat} chat */
export async function saveTranscript(chat) {
  const pages = await readTranscript(chat.feed.getReader(), chat.id);
  const texts = pages.map((page) => page.text ?? "");
  saveText(`chat-${chat.id}.txt`, texts);
}

/** Downloads texts as one file. @param {string} name @param {string[]} texts */
export function saveText(name, texts) {
  const link = document.createElement("a");
  // Browsers add ".txt" to the name of plain text.
  link.href = URL.createObjectURL(new Blob(texts, { type: "application/octet-stream" }));
  link.download = name;
  link.click();
  URL.revokeObjectURL(link.href);
}

/** @param {DeskChat} chat */
export function openEmailTranscript(chat) {
  openForm(t("emailTranscript"), {
    fields: [
      renderField(t("emailAddress"), {
        name: "address",
        inputMode: "email",
        defaultValue: chat.details.email,
        required: true,
      }),
      tags.p({ class: "soft" }, t("notesAreHidden")),
    ],
    action: t("send"),
    submit: async ({ address }) => {
      const request = { chatId: chat.id, staff: chat.feed.getWriter(), address };
      await sendCommand((requestId) =>
        call("FileService/EmailTranscript", { requestId, ...request }),
      );
      announce(t("emailQueued"));
    },
  });
}

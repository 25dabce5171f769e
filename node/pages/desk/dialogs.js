// The dialogs that act on a chat or an offer.
import { signal } from "@preact/signals";
import { call } from "../shared/api.js";
import { tags } from "../shared/elements.js";
import { queueName, regionName } from "../shared/names.js";
import { openForm, openPicker, renderChoices, renderField } from "./controls.js";
import { readTranscript } from "./feed.js";
import { announce, checkSignIn, directory, findQueue, readLiveDesk, sendCommand } from "./state.js";
import { closeChat, moveChat } from "./supervision.js";
import { formatLanguage, joinParts, t } from "./text.js";
import { endChat, reportCrossing } from "./turn.js";
import { declineOffer, leaveChat, perform } from "./work.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { DeskOffer } from "./work.js" */

export const renderNoteField = () => renderField(t("noteForNext"), { name: "note" });

/** @typedef {(colleague: Api.Colleague) => number} Ranking Lower comes first; Infinity = never. */
/** @typedef {{ rank?: Ranking, isMail?: boolean }} Wishes Mail needs no free slot. */

/**
 * Lists colleagues with room, skills, queues and regions.
 * @param {Api.GetDeskResponse} desk
 * @param {Wishes} wishes
 */
function listDestinations({ colleagues = [], skills = [], queues = [], regionIds = [] }, wishes) {
  const { rank = () => 0, isMail } = wishes;
  const free = colleagues
    .filter(({ presence }) => presence === "PRESENCE_AVAILABLE")
    .filter((one) => (isMail && !one.bot) || (one.load ?? 0) < (one.capacity ?? 0))
    .filter((one) => rank(one) < Infinity)
    .sort((a, b) => rank(a) - rank(b));
  return [
    ...free.map(({ agentId, name = "", load = 0, capacity = 0, languages = [] }) => ({
      label: name,
      detail: joinParts(t("load", { load, capacity }), ...languages.map(formatLanguage)),
      person: name,
      to: { agentId },
    })),
    ...skills.map((skill) => ({
      label: skill,
      detail: t("skill"),
      icon: /** @type {const} */ ("graduation-cap"),
      to: { skills: { skills: [{ skill, level: 1 }] } },
    })),
    ...queues.map(({ queueId = "", open, waiting: count = 0 }) => ({
      label: queueName(queueId),
      detail: joinParts(t("queue"), open ? t("waitingCount", { count }) : t("closed")),
      to: { queueId },
      icon: /** @type {const} */ ("layers"),
    })),
    ...regionIds.map((id) => ({
      label: regionName(id),
      detail: t("region"),
      icon: /** @type {const} */ ("map-pin"),
      to: { region: { regionId: id } },
    })),
  ];
}

/**
 * @param {string} title
 * @param {(to: Api.Destination, title: string) => void} onPick
 * @param {Wishes} [wishes]
 */
export function pickDestination(title, onPick, wishes = {}) {
  const found = signal(directory.value);
  let newestSearch = "";
  function onSearch(search = "") {
    newestSearch = search;
    readLiveDesk(search).then((desk) => {
      if (search === newestSearch) found.value = desk;
    }, checkSignIn);
  }
  const list = () =>
    listDestinations(found.value, wishes).map((choice) => ({
      ...choice,
      run: () => onPick(choice.to, joinParts(title, choice.label)),
    }));
  onSearch();
  openPicker(title, { list, onSearch });
}

/** @param {DeskChat} chat */
export function openTransfer(chat) {
  const chatId = chat.id;
  const isMail = chat.state.value.mail;
  /** @param {Api.Destination} to @param {string} title */
  function askForNote(to, title) {
    const mayStay = chat.isOwned && chat.isVisitorPresent && !chat.isEmail;
    openForm(title, {
      fields: [
        renderNoteField(),
        mayStay && renderChoices("when", { accepted: t("transferWarm"), now: t("transferCold") }),
      ],
      action: t("transfer"),
      submit: ({ note, when }) =>
        when === "accepted"
          ? perform({ requestAssist: { chatId, purpose: "ASSIST_PURPOSE_HANDOVER", note, to } })
          : leaveChat(chat, { transferChat: { chatId, note, takeBack: !isMail, ...to } }),
    });
  }
  pickDestination(t("transfer"), askForNote, { isMail });
}

/** @param {DeskChat} chat */
export function openAskColleague(chat) {
  pickDestination(t("askColleague"), (to, title) =>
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
    }),
  );
}

/**
 * @param {{ id: string }} chat
 * @param {string} action
 * @param {Wishes & { title?: string }} [options]
 */
export function openMove(chat, action, { title = action, ...wishes } = {}) {
  pickDestination(
    title,
    (to, formTitle) =>
      openForm(formTitle, {
        fields: renderNoteField(),
        action,
        submit: ({ note }) => moveChat({ chatId: chat.id, to, note }),
      }),
    wishes,
  );
}

/** @param {DeskChat} chat */
export function openEnd(chat) {
  // The dialog hides a message that arrives behind it.
  const seen = chat.seenNumber.value;
  openForm(t("endQuestion", { name: chat.name }), {
    action: t("end"),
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

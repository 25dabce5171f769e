// The dialogs that act on a chat or an offer.
import { signal } from "@preact/signals";
import { call } from "../shared/api.js";
import { tags } from "../shared/elements.js";
import { parseTimestamp } from "../shared/time.js";
import { openDialog, openForm, openPicker, renderChoices, renderField } from "./controls.js";
import { announce, checkSignIn, directory, findQueue, me, sendCommand } from "./state.js";
import { moveChat } from "./supervision.js";
import { formatDate, formatLanguage, joinParts, t } from "./text.js";
import { renderTranscript } from "./thread.js";
import { declineOffer, leaveChat, perform } from "./work.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { DeskOffer } from "./work.js" */

const renderNoteField = () => renderField(t("noteForNext"), { name: "note", maxLength: 1000 });

/** Lists the colleagues with room, the queues and the regions. @param {Api.GetDeskResponse} desk */
function listDestinations({ colleagues = [], queues = [], regionIds = [] }) {
  const free = colleagues.filter(
    ({ presence, load = 0, capacity = 0 }) => presence === "PRESENCE_AVAILABLE" && load < capacity,
  );
  return [
    ...free.map(({ agentId, name = "", load = 0, capacity = 0, languages = [] }) => ({
      label: name,
      detail: joinParts(t("load", { load, capacity }), ...languages.map(formatLanguage)),
      to: { agentId },
    })),
    ...queues.map(({ queueId = "", open, waiting: count = 0 }) => ({
      label: queueId,
      detail: joinParts(t("queue"), open ? t("waitingCount", { count }) : t("closed")),
      to: { queueId },
    })),
    ...regionIds.map((id) => ({
      label: id,
      detail: t("region"),
      to: { region: { regionId: id } },
    })),
  ];
}

/** @param {string} title @param {(to: Api.Destination, title: string) => void} onPick */
function pickDestination(title, onPick) {
  const found = signal(directory.value);
  let newestSearch = "";
  function onSearch(search = "") {
    newestSearch = search;
    call("PageService/GetDesk", { agentId: me.value.agentId, search }).then((desk) => {
      if (!search) directory.value = desk;
      if (search === newestSearch) found.value = desk;
    }, checkSignIn);
  }
  const list = () =>
    listDestinations(found.value).map((choice) => ({
      ...choice,
      run: () => onPick(choice.to, joinParts(title, choice.label)),
    }));
  onSearch();
  openPicker(title, { list, onSearch });
}

/** @param {DeskChat} chat */
export function openTransfer(chat) {
  pickDestination(t("transfer"), (to, title) =>
    openForm(title, {
      fields: [
        renderNoteField(),
        renderChoices("when", { accepted: t("transferWarm"), now: t("transferCold") }),
      ],
      action: t("transfer"),
      submit: ({ note, when }) =>
        when === "now"
          ? leaveChat(chat, { transferChat: { chatId: chat.id, note, takeBack: true, ...to } })
          : perform({ requestAssist: { chatId: chat.id, purpose: "PURPOSE_HANDOVER", note, to } }),
    }),
  );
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
        const purpose = kind === "join" ? "PURPOSE_JOIN" : "PURPOSE_CONSULT";
        return perform({ requestAssist: { chatId: chat.id, purpose, note, to } });
      },
    }),
  );
}

/** @param {DeskChat} chat */
export function openMove(chat) {
  pickDestination(t("move"), (to, title) =>
    openForm(title, {
      fields: renderNoteField(),
      action: t("move"),
      submit: ({ note }) => moveChat({ chatId: chat.id, to, note }),
    }),
  );
}

/** @param {DeskChat} chat */
export function openEnd(chat) {
  openForm(t("endQuestion", { name: chat.name }), {
    action: t("end"),
    submit: () => leaveChat(chat, { endChat: { chatId: chat.id } }),
  });
}

/** Declines an offer. Asks for a reason if the queue has a list. @param {DeskOffer} offer */
export function openDecline(offer) {
  const reasons = findQueue(offer.chat.queueId)?.declineReasons;
  if (!reasons) return declineOffer(offer);
  const list = () => reasons.map((label) => ({ label, run: () => declineOffer(offer, label) }));
  openPicker(t("decline"), { list });
}

/** @param {DeskChat} chat @param {string | undefined} chatId This chat or an earlier one. */
async function readTranscript(chat, chatId) {
  const request = { chatId, staff: chat.feed.getReader(), pageToken: "" };
  const pages = [];
  do {
    const page = await call("FileService/GetTranscript", request);
    pages.push(page);
    request.pageToken = page.nextPageToken ?? "";
  } while (request.pageToken);
  return pages;
}

/** @param {DeskChat} chat @param {Api.EarlierChat} earlier */
export async function openEarlierChat(chat, { chatId = "", arrivedAt }) {
  const lines = (await readTranscript(chat, chatId)).flatMap((page) => page.lines ?? []);
  openDialog(
    joinParts(chat.name, formatDate(parseTimestamp(arrivedAt))),
    renderTranscript(chat, chatId, lines),
  );
}

/** @param {DeskChat} chat */
export async function saveTranscript(chat) {
  const texts = (await readTranscript(chat, chat.id)).map((page) => page.text ?? "");
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob(texts, { type: "text/plain" }));
  link.download = `chat-${chat.id}.txt`;
  link.click();
  URL.revokeObjectURL(link.href);
}

/** @param {DeskChat} chat */
export function openEmailTranscript(chat) {
  openForm(t("emailTranscript"), {
    fields: [
      renderField(t("emailAddress"), { name: "address", type: "email", required: true }),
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

// The layout of the chat: header, thread and message field.
import { h, render } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { ApiError } from "../shared/api.js";
import { icon, tags } from "../shared/elements.js";
import { drawState, drawView } from "./cards.js";
import {
  chat,
  conversation,
  draft,
  ended,
  files,
  isRunning,
  notice,
  offline,
  open,
  panel,
  postToSite,
  refresh,
  report,
  sendDraft,
  t,
  view,
} from "./state.js";
import { drawThread, nameAuthor } from "./thread.js";

const { bdi, button, div, footer, h1, header, main, p, textarea } = tags;

const close = () => postToSite({ type: "close" });
const goBack = () => (view.value = "chat");

function focusField() {
  const field = document.querySelector(
    view.value === "chat" ? "footer textarea" : "main :is(textarea, input, button)",
  );
  if (open.value && field instanceof HTMLElement) field.focus();
}

/** @param {Parameters<typeof t>[0]} name @param {string} shape @param {() => void} onClick */
function drawTool(name, shape, onClick, style = "plain") {
  return button(
    { class: `tool ${style}`, "aria-label": t(name), title: t(name), onClick },
    icon(shape),
  );
}

function drawHeader() {
  const { phase, agentName: name = "", agentIsBot, contact } = chat.value;
  const title = panel.value?.title ?? t("chat");
  const active = phase === "CHAT_PHASE_ACTIVE";
  const typist = conversation.value?.activity.value.typing?.[0];
  const inLine = !contact && /WAITING|OFFERED/.test(phase ?? "");
  const status = active
    ? title
    : phase && t(ended.value ? "ended" : inLine ? "inLine" : "received");
  return header(
    {},
    div(
      {},
      h1({}, bdi({}, active ? (agentIsBot ? t("bot", { name }) : name) : title)),
      p(
        { role: "status" },
        typist && !offline.value ? t("typing", { name: nameAuthor(typist) }) : status,
      ),
    ),
    view.value === "chat"
      ? drawTool("menu", "M5 7h14M5 12h14M5 17h14", () => (view.value = "menu"))
      : drawTool("back", "m15 5-7 7 7 7", goBack),
    drawTool("close", "m5 9 7 7 7-7", close),
  );
}

/** @param {File} [file] */
async function attach(file) {
  const store = conversation.value;
  if (!file || !store) return;
  const { name } = file;
  notice.value = t("uploading", { name });
  try {
    if (file.size > Number(files.value.attachmentBytesMax))
      throw new ApiError({ code: "out_of_range" });
    store.send({ attachmentReceipt: await store.upload(file) });
    notice.value = "";
  } catch (error) {
    notice.value = t(ApiError.from(error).transient ? "uploadCut" : "uploadRejected", { name });
  }
}

const picker = document.createElement("input");

function pickFile() {
  const accept = files.value.attachmentExtensions?.join();
  Object.assign(picker, { type: "file", accept, value: "" });
  picker.onchange = () => attach(picker.files?.[0]);
  picker.click();
}

function send() {
  sendDraft();
  focusField();
  document.querySelector("main")?.scrollTo(0, 0);
}

function Composer() {
  return footer(
    {},
    !!files.value.attachmentBytesMax &&
      isRunning(chat.value) &&
      drawTool("attach", "M17 7v9a5 5 0 0 1-10 0V6a3 3 0 0 1 6 0v10", pickFile),
    textarea({
      "aria-label": t("message"),
      placeholder: t(ended.value ? "writeAgain" : "write"),
      dir: draft.value ? "auto" : undefined,
      rows: 1,
      value: draft.value,
      onInput(event) {
        draft.value = event.currentTarget.value;
        if (chat.value.phase === "CHAT_PHASE_ACTIVE") conversation.value?.setTyping();
      },
      onKeyDown(event) {
        // Input methods confirm a word with Enter. Safari then reports only the code 229.
        if (event.key !== "Enter" || event.shiftKey || event.isComposing || event.keyCode === 229)
          return;
        event.preventDefault();
        send();
      },
    }),
    drawTool("send", "M5 12h14m-6-6 6 6-6 6", send, "primary"),
  );
}

function Widget() {
  useLayoutEffect(focusField, [open.value, view.value, chat.value.rating]);
  const chatting = view.value === "chat";
  return [
    drawHeader(),
    main(
      { tabIndex: 0 },
      div({ key: view.value }, chatting ? [drawThread(), drawState()] : drawView()),
    ),
    p({ role: "status", class: "notice" }, notice.value || (offline.value && t("offline"))),
    chatting && h(Composer, {}),
  ];
}

addEventListener("keydown", (event) => {
  if (event.key === "Escape" && !event.isComposing) (view.value === "chat" ? close : goBack)();
});
render(h(Widget, {}), document.body);
postToSite({ type: "ready" });
refresh().catch(report);

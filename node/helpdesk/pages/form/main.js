// The form that replaces the widget in older browsers. It leaves a message with an email address.
// Its syntax must suit iOS 12, so it imports none of the shared modules.

/** @typedef {typeof import("../words/embed/en.json")} Words */

/** The limit of `StartChatRequest.topic`. */
const TOPIC_BYTES_MAX = 4096;
/** The word for each field that the node can reject. @type {Record<string, keyof Words>} */
const FIELD_ERRORS = { name: "badName", email: "badAddress", phone: "badPhone" };

const query = new URLSearchParams(location.search);
const languages = [query.get("language") || "", ...navigator.languages].filter(Boolean);
const find = (/** @type {string} */ selector) =>
  /** @type {HTMLInputElement} */ (document.querySelector(selector));
const findField = (/** @type {string} */ name) => find(`[name=${name}]`);

/** @type {Words} */
let words;
/** The last request. A retry of the same content keeps its id, and so starts one chat. */
let attempt = { content: "", requestId: "" };

/** Loads the words of the first language that has any. */
async function loadWords() {
  for (const tag of [...languages, "en"]) {
    const language = tag
      .toLowerCase()
      .split(/[-_]/)[0]
      .replace(/^n[no]$/, "nb");
    if (!/^[a-z]+$/.test(language)) continue;
    const module = await import(`../words/embed/${language}.js`).catch(() => {});
    if (!module) continue;

    document.documentElement.lang = language;
    document.dir = language === "ar" ? "rtl" : "ltr";
    return module.default;
  }
}

/**
 * Calls a method as a new visitor, so that no chat of this browser swallows the message.
 * @template {keyof Api.Calls} M
 * @param {M} method
 * @param {Api.Calls[M]["request"]} request
 * @returns {Promise<Api.Calls[M]["response"]>}
 */
async function call(method, request) {
  const response = await fetch(`api/livechat.v1.${method}`, {
    method: "POST",
    credentials: "omit",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(request),
  });
  const body = await response.json();
  if (!response.ok) throw body;
  return body;
}

/** @param {{ code?: string, details?: { debug?: object }[] }} error */
function showError({ code, details = [] }) {
  const { reason, fieldViolations = [] } = Object.assign({}, ...details.map(({ debug }) => debug));
  const field = fieldViolations.length ? fieldViolations[0].field.split(".").pop() : "";
  let word = FIELD_ERRORS[field] || "failed";
  if (reason === "VISITOR_BLOCKED") word = "blocked";
  // A widget that needs the website's token has no form.
  if (code === "unauthenticated") word = "browserTooOld";
  // The cluster would repeat a final rejection for this id, even after a block is lifted.
  if (code === "failed_precondition" || code === "not_found") attempt.content = "";

  find("[role=alert]").textContent = String(words[word]);
  if (field in FIELD_ERRORS) findField(field).focus();
}

function createId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Loads the widget's settings, and returns the queue for the message. */
async function loadWidget() {
  const wanted = query.get("queue") || "";
  const widget = await call("PageService/GetWidget", { queueId: wanted });
  const { title = words.chat, preChatForm = [], queues = [] } = widget;

  document.title = find("h1").textContent = title;
  for (const field of preChatForm.map(findField)) {
    field.required = true;
    /** @type {HTMLElement} */ (field.parentElement).hidden = false;
  }
  return (queues.find(({ queueId }) => queueId === wanted) || queues[0]).queueId;
}

async function sendMessage() {
  const read = (/** @type {string} */ name) => findField(name).value.trim();
  const contactDetails = { name: read("name"), email: read("email"), phone: read("phone") };
  const topic = read("topic");
  const fitting = new Blob([topic]).size <= TOPIC_BYTES_MAX;
  if (!topic || !fitting) {
    find("[role=alert]").textContent = topic ? words.shorten : "";
    return findField("topic").focus();
  }

  const content = JSON.stringify([topic, contactDetails]);
  if (content !== attempt.content) attempt = { content, requestId: createId() };
  const queueId = await loadWidget();
  await call("VisitorService/StartChat", {
    requestId: attempt.requestId,
    queueId,
    queueChosen: queueId === query.get("queue") || undefined,
    topic,
    contactDetails,
    languages,
    timeZone: Intl.DateTimeFormat().resolvedOptions().timeZone,
    pageUrl: query.get("page") || "",
    // The form follows no stream. Its visitor soon counts as absent, and the question is kept.
    reconnectTimeout: "5s",
  });

  const promise = words.willWrite.replace("{email}", () => contactDetails.email);
  find("form").hidden = true;
  find("[role=status]").textContent = `${words.received}\n${promise}`;
}

find("form").addEventListener("submit", async (event) => {
  event.preventDefault();
  find("[role=alert]").textContent = "";
  find("button").disabled = true;
  await sendMessage().catch(showError);
  find("button").disabled = false;
});

loadWords().then(async (loaded) => {
  words = loaded;
  for (const label of document.querySelectorAll("[data-word]")) {
    label.textContent = loaded[String(label.getAttribute("data-word"))];
  }
  find("h1").textContent = words.chat;

  await loadWidget().catch((error) => {
    find("form").hidden = error.code === "unauthenticated";
    showError(error);
  });
  find("main").hidden = false;
});

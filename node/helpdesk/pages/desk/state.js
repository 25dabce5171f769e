// The signed-in person, their workspace and settings, and the notices for them.
import { computed, signal } from "@preact/signals";
import { ApiError, call, retry } from "../shared/api.js";
import { displayNames } from "../shared/names.js";
import { parseTimestamp } from "../shared/time.js";
import { setClock } from "./clock.js";
import { t, translateName } from "./text.js";

/** @typedef {"wallboard" | "agent" | "auditor" | "supervisor" | "operator"} Role As in `WhoAmI`. */

/** A command that is this old would surprise its sender, so retries end. */
const COMMAND_PATIENCE_MS = 60_000;

/** The fields that share the advice of another. @type {Record<string, string>} */
const FIELD_ALIASES = { address: "email", outcome: "reason", attributes: "set_attributes" };

export const me = signal(/** @type {Api.WhoAmIResponse} */ ({}));
/** The queues, names, shifts and saved replies. `readLiveDesk` has colleagues and waits. */
export const directory = signal(/** @type {Api.GetDeskResponse} */ ({}));
/** The page's stopwatch at the request that `directory` answers. */
let directoryAskedAt = 0;
/** The names of the colleagues that responses have listed, by id. */
const colleagueNames = signal(/** @type {Map<string, string>} */ (new Map()));
/** The ids that have caused a read of the colleagues. @type {Set<string>} */
const askedAgentIds = new Set();
let namesTimer = 0;
export const fileOptions = signal(/** @type {Api.GetFileOptionsResponse} */ ({}));
export const isSupervisor = computed(() => {
  const role = /** @type {Role | undefined} */ (me.value.role);
  return role === "supervisor" || role === "operator";
});

const narrowWindow = matchMedia("(width < 60rem)");
/** True if the window has room for only one column, as on a phone. */
export const isNarrow = signal(narrowWindow.matches);
narrowWindow.addEventListener("change", ({ matches }) => (isNarrow.value = matches));

/** Returns true if the keyboard's focus is in a field. */
export const isInField = () => Boolean(document.activeElement?.matches("input, textarea, select"));

/** Set while nobody is signed in. `error` is the cause, if there is one. */
export const signedOut = signal(/** @type {{ error: string } | undefined} */ (undefined));

/** A problem that stays on screen until it is dismissed. */
export const problem = signal("");

/** Actions that came to nothing. Unlike `problem`, they outlast the agent's next action. */
export const setbacks = signal(/** @type {string[]} */ ([]));

/** @param {string} text */
export function reportSetback(text) {
  setbacks.value = [...new Set([...setbacks.value, text])].slice(-3);
}

/** The text of the polite status line. */
export const announcement = signal("");
/** The announcement while it is on screen. Screen readers have it for longer. */
export const toast = signal("");
/** @type {number[]} */
let announcementTimers = [];

/** @param {string} text */
export function announce(text) {
  announcement.value = toast.value = text;
  for (const timer of announcementTimers) clearTimeout(timer);
  announcementTimers = [
    setTimeout(() => (toast.value = ""), 6000),
    setTimeout(() => (announcement.value = ""), 30_000),
  ];
}

/** Returns a switch that is on by default and kept in this browser. @param {string} name */
function createSetting(name) {
  const setting = signal(localStorage.getItem(name) !== "false");
  setting.subscribe((on) => localStorage.setItem(name, String(on)));
  return setting;
}

export const settings = {
  letterKeys: createSetting("desk.letterKeys"),
  sounds: createSetting("desk.sounds"),
  customerPane: createSetting("desk.customerPane"),
};

/** Without authentication the caller has no name, but a supervisor needs one. @param {Api.WhoAmIResponse} caller */
const nameCaller = (caller) =>
  caller.name ? caller : { ...caller, name: "local", actor: "supervisor:local" };

/** Reads the directory. Returns the options for files. @param {string | undefined} agentId */
async function readWorkspace(agentId) {
  const [options] = await Promise.all([
    call("FileService/GetFileOptions", {}),
    readDirectory(agentId),
  ]);
  return options;
}

/**
 * Reads the caller, the cluster's time and the directory.
 * @param {{ agentId?: string }} [expected] The likely caller. It saves a round trip if it is right.
 */
export async function refreshDesk(expected) {
  const early = expected && readWorkspace(expected.agentId);
  early?.catch(() => {});
  const caller = nameCaller(await call("PageService/WhoAmI", {}));
  // Another tab has signed in as someone else.
  if (me.value.role && caller.actor !== me.value.actor) {
    throw new ApiError({ code: "unauthenticated" });
  }
  setClock(parseTimestamp(caller.clusterTime));
  const isExpected = early && expected.agentId === caller.agentId;
  fileOptions.value = await (isExpected ? early : readWorkspace(caller.agentId));
  me.value = caller;
}

/** Returns true if two objects have the same JSON, in any order. @param {any} a @param {any} b @returns {boolean} */
function isSame(a, b) {
  if (typeof a !== "object" || typeof b !== "object") return a === b;
  return Object.keys({ ...a, ...b }).every((key) => isSame(a[key], b[key]));
}

/**
 * Reads the desk's data again if it differs from the node's summary.
 * @param {{ caller: Api.WhoAmIResponse, desk: Api.GetDeskResponse }} summary
 */
export function compareSummary({ caller, desk }) {
  const { clusterTime } = caller;
  setClock(parseTimestamp(clusterTime));

  const { digests, shifts, breaks, hasLookups } = directory.value;
  const isCurrent =
    isSame(nameCaller(caller), { ...me.value, clusterTime }) &&
    isSame(desk, { digests, shifts, breaks, hasLookups });
  // After a failure, the next summary differs too.
  if (!isCurrent) refreshDesk().catch(checkSignIn);
}

/**
 * Returns the whole of the desk's data. The node sends only the parts that `directory` lacks.
 * @param {Api.GetDeskRequest} request
 * @returns {Promise<Api.GetDeskResponse>}
 */
async function readDesk(request) {
  const base = directory.peek();
  const known = base.digests;
  const desk = await call("PageService/GetDesk", { ...request, known });

  if (desk.colleagues) {
    const names = new Map(colleagueNames.peek());
    for (const { agentId = "", name = agentId } of desk.colleagues) names.set(agentId, name);
    colleagueNames.value = names;
  }

  const parts = /** @type {(keyof Api.DeskDigests)[]} */ (Object.keys(known ?? {}));
  const unchanged = parts.filter((part) => desk.digests?.[part] === known?.[part]);
  return { ...Object.fromEntries(unchanged.map((part) => [part, base[part]])), ...desk };
}

/** Reads the desk's data with the colleagues at work and the queues' waits, which change often. */
export function readLiveDesk(search = "", /** @type {string | undefined} */ chatId = undefined) {
  return readDesk({ agentId: me.peek().agentId, search, live: true, chatId });
}

/** @param {string | undefined} agentId */
async function readDirectory(agentId) {
  const askedAt = performance.now();
  const desk = await readDesk({ agentId });
  if (askedAt < directoryAskedAt) return;
  directoryAskedAt = askedAt;
  displayNames.value = desk.names;
  directory.value = desk;
}

export function refreshDirectory() {
  return readDirectory(me.value.agentId).catch(checkSignIn);
}

/** @param {string | undefined} queueId */
export function findQueue(queueId) {
  return directory.value.queues?.find((queue) => queue.queueId === queueId);
}

/** Names an agent. The first question about an unknown one reads the colleagues at work. */
export function findAgentName(agentId = "") {
  if (agentId === me.value.agentId) return me.value.agentName ?? agentId;

  const name = colleagueNames.value.get(agentId);
  if (agentId && !name && !askedAgentIds.has(agentId)) {
    askedAgentIds.add(agentId);
    // One read serves all rows of a page.
    clearTimeout(namesTimer);
    namesTimer = setTimeout(() => readLiveDesk().catch(checkSignIn));
  }
  return name ?? agentId;
}

/**
 * Sends a command, and repeats it with the same request id during an outage.
 * @template T
 * @param {(requestId: string) => Promise<T>} send
 */
export function sendCommand(send) {
  const requestId = crypto.randomUUID();
  const deadline = Date.now() + COMMAND_PATIENCE_MS;
  return retry(
    () => send(requestId),
    (error) => {
      if (Date.now() > deadline) throw error;
    },
  );
}

/** Shows the sign-in screen if a call failed for lack of a session. @param {unknown} error */
export function checkSignIn(error) {
  if (!(error instanceof ApiError)) throw error;
  if (error.code === "unauthenticated") signedOut.value = { error: "expired" };
  return error;
}

/** Words an error in the reader's language, if the desk knows its kind. @param {ApiError} error */
export function describeError({ code, reason, field, limit }) {
  if (code === "unavailable") return t("unreachable");

  const names = field.split(/\W+/).map((name) => FIELD_ALIASES[name] ?? name);
  const advice = names.map((name) => translateName(`invalid_${name}`)).find(Boolean);
  return advice || translateName(`limit_${limit}`) || translateName(`error_${reason}`);
}

/** Runs an action and puts its failure into `report`. @param {() => unknown} action */
export async function attempt(action, report = problem) {
  try {
    report.value = "";
    await action();
  } catch (error) {
    const cause = checkSignIn(error);
    report.value = describeError(cause) || t("failed", { message: cause.message });
  }
}

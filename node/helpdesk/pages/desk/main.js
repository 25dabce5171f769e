// The desk of agents and supervisors: starts the page and chooses the screen.
import { effect, signal } from "@preact/signals";
import { h, render } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { ApiError, reloadPage, retry, service } from "../shared/api.js";
import { tags } from "../shared/elements.js";
import { reloadOnNewVersion, reportActivity, resumeSession } from "../shared/session.js";
import { formatDuration } from "../shared/words.js";
import { ChatView } from "./chat-view.js";
import { chats, getConversationId, selected, selectedId } from "./chats.js";
import { startClock } from "./clock.js";
import { handleKey } from "./commands.js";
import { closeDialog, currentDialog } from "./controls.js";
import { hasUnsavedDrafts } from "./drafts.js";
import { confineFailure } from "./failure.js";
import { Notices, Rail, Toast } from "./header.js";
import { Home } from "./inbox/home.js";
import { Offers } from "./inbox/offers.js";
import { ListPane } from "./inbox/pane.js";
import { describeMail, followMail } from "./inbox/pile.js";
import { followInbox } from "./inbox/stream.js";
import { startTooltips } from "./kit/kit.js";
import { guardWords } from "./letters.js";
import { LazyPage, currentPage, followAddress, shownPage } from "./pages.js";
import { pollQuality } from "./quality.js";
import {
  SignInLinkScreen,
  SignInScreen,
  StartScreen,
  SwitchScreen,
  renderScreen,
} from "./screens.js";
import {
  announcement,
  checkSignIn,
  isNarrow,
  isSupervisor,
  me,
  problem,
  refreshDesk,
  signedOut,
} from "./state.js";
import { joinParts, t } from "./text.js";
import { hasUnfinishedActions } from "./turn.js";
import {
  brokenAt,
  closeSession,
  findSession,
  getsSummaries,
  handover,
  offers,
  phase,
  reconnectAfterSleep,
} from "./work.js";

const REFRESH_MS = 30_000;

/** Tells the other tabs of a sign-in, which replaces their cookie. */
const signIns = new BroadcastChannel("desk.signIn");
/** True if the cookie or the node's settings may have changed. No summary would show that. */
let needsRefresh = false;

const isLoaded = signal(false);
/** A sign-in link that waits for the user's consent. */
const pendingLink = signal(
  /** @type {import("../shared/session.js").SessionSwitch | undefined} */ (undefined),
);

/** A one-time link that waits for the user's consent. */
const signInLink = signal({ token: "", isSignedIn: false });

function renderChat() {
  const chat = selected.value;
  if (chat) return confineFailure(chat.id, h(ChatView, { chat }));

  // The empty pane would flash up between two chats.
  const isOpening = offers.value.some(({ chat }) => getConversationId(chat) === selectedId.value);
  return isOpening ? renderScreen(t("connecting")) : h(Home, {});
}

function renderPanes() {
  const plan = handover.value?.isOpen.value && h(handover.value.Sheet, {});
  if (plan && isNarrow.value && !selected.value) return plan;
  return [h(ListPane, {}), renderChat(), !isNarrow.value && plan];
}

/** Draws the sheet's content. The inbox has its panes side by side. */
function renderPage() {
  const name = shownPage.value;
  if (name === "inbox") return tags.div({ class: "panes" }, renderPanes());
  return confineFailure(name, h(LazyPage, currentPage.value));
}

function Desk() {
  useLayoutEffect(followAddress, []);
  useLayoutEffect(followInbox, []);
  useLayoutEffect(followMail, []);
  useLayoutEffect(pollQuality, []);
  useLayoutEffect(() => {
    addEventListener("keydown", guardWords, true);
    addEventListener("keydown", handleKey);
    return () => {
      removeEventListener("keydown", guardWords, true);
      removeEventListener("keydown", handleKey);
      closeDialog();
    };
  }, []);
  return tags.div(
    { class: selected.value ? "desk has-chat" : "desk" },
    h(Rail, {}),
    tags.div(
      { class: "sheet" },
      h(Notices, {}),
      renderPage(),
      shownPage.value !== "inbox" && h(Toast, {}),
    ),
    shownPage.value !== "inbox" && tags.div({ class: "floating-offers" }, h(Offers, {})),
    tags.p({ class: "visually-hidden", role: "status" }, announcement),
    currentDialog.value,
  );
}

function Page() {
  if (signInLink.value.token)
    return h(SignInLinkScreen, { ...signInLink.value, onDone: settleSignInLink });
  if (pendingLink.value) return h(SwitchScreen, { link: pendingLink.value, onDone: settleLink });
  if (signedOut.value) return h(SignInScreen, { onSignIn: loadDesk });
  if (!isLoaded.value)
    return renderScreen(t("connecting"), service.value === "down" && t("outage"));
  const showsDesk =
    phase.value === "working" ||
    phase.value === "reading" ||
    (phase.value === "idle" && isSupervisor.value);
  return h(showsDesk ? Desk : StartScreen, {});
}

/** A person who opens their used link again stays signed in. @param {string} [error] */
function settleSignInLink(error) {
  const { isSignedIn } = signInLink.value;
  signInLink.value = { token: "", isSignedIn };
  if (!error || isSignedIn) loadDesk().then(() => error && (problem.value = t("signIn_link")));
  else signedOut.value = { error };
}

function settleLink() {
  pendingLink.value = undefined;
  loadDesk();
}

/** @param {{ agentId?: string }} [session] */
async function loadDesk(session) {
  try {
    await retry(() => refreshDesk(session));
  } catch (error) {
    // Nothing of the previous person may remain for the next.
    if (isLoaded.value) return reloadPage();
    const { code } = ApiError.from(error);
    // The node has just accepted the sign-in, so the browser must have dropped its cookie.
    signedOut.value = { error: code === "permission_denied" ? "no_role" : "cookie" };
    return;
  }
  problem.value = "";
  signedOut.value = undefined;
  signIns.postMessage("");
  if (me.value.agentId) await findSession();
  isLoaded.value = true;
}

function refresh() {
  if (!isLoaded.value || signedOut.value) return;
  needsRefresh = false;
  refreshDesk().catch((error) => (needsRefresh = checkSignIn(error).transient));
}

/** Refreshes the desk periodically, unless its session's stream says when that is needed. */
function keepFresh() {
  const requestRefresh = () => (needsRefresh = true);
  signIns.addEventListener("message", requestRefresh);
  // A tab at another node's address cannot send that message.
  addEventListener("focus", requestRefresh);
  brokenAt.subscribe((at) => at && requestRefresh());

  setInterval(() => (needsRefresh || !getsSummaries.value) && refresh(), REFRESH_MS);
}

/** Minimum time between two reports of activity. */
const REPORT_MS = 5 * 60_000;
/** A working agent counts as present for this long after their last input: one long shift. */
const SHIFT_MS = 12 * 3_600_000;

let inputAt = -Infinity;
let reportedAt = -Infinity;

function reportPresence() {
  if (!me.value.role || signedOut.value || Math.abs(Date.now() - reportedAt) < REPORT_MS) return;
  reportedAt = Date.now();
  // The next report makes up for a lost one.
  reportActivity().catch(() => {});
}

/** Reports while a person uses the desk. The polling of a forgotten tab must not count as use. */
function watchActivity() {
  const noteInput = () => {
    inputAt = Date.now();
    reportPresence();
  };
  for (const type of ["pointerdown", "keydown", "wheel", "click"]) {
    addEventListener(type, noteInput, { capture: true, passive: true });
  }
  setInterval(() => {
    if (phase.value === "working" && Date.now() - inputAt < SHIFT_MS) reportPresence();
  }, 60_000);
}

render(confineFailure("desk", h(Page, {})), document.body);
keepFresh();
watchActivity();
startTooltips();
startClock((sleptMs) => {
  if (phase.value === "working") problem.value = t("slept", { time: formatDuration(sleptMs) });
  reconnectAfterSleep(sleptMs);
  refresh();
});
// A reload would mute the sounds until the next click, so a working agent keeps the old version.
reloadOnNewVersion(() => phase.value !== "working" && !chats.value.length && !currentDialog.value);
addEventListener("beforeunload", (event) => {
  if (
    hasUnsavedDrafts() ||
    hasUnfinishedActions() ||
    chats.value.some((chat) => chat.hasUnsentMessages)
  )
    event.preventDefault();
});
signedOut.subscribe((cause) => cause && closeSession("idle"));
effect(() => {
  const count = chats.value.reduce((sum, chat) => sum + (chat.isUnseenMail ? 0 : chat.unread), 0);
  const news = offers.value.length ? t("newChat") : count && t("unread", { count });
  document.title = joinParts(news, describeMail(), "Meridian");
});

// A link that is pasted into an open desk changes only the fragment.
addEventListener("hashchange", () => location.hash.startsWith("#link=") && location.reload());

// The parts that load on demand import this module, and Safari fails them while it awaits.
resumeSession().then(({ signedIn, agentId, error, link, token }) => {
  if (token) signInLink.value = { token, isSignedIn: signedIn };
  else if (link) pendingLink.value = link;
  else if (signedIn && !error) loadDesk({ agentId });
  else signedOut.value = { error };
});

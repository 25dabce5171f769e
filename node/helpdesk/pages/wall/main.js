// The wallboard: sign-in, the stream of figures, and the layout.
import { signal } from "@preact/signals";
import { h, render } from "preact";
import { useEffect } from "preact/hooks";
import { ApiError, locate, reloadPage, watch } from "../shared/api.js";
import { ErrorBoundary, tags } from "../shared/elements.js";
import { displayNames } from "../shared/names.js";
import { reloadOnNewVersion, resumeSession, signIn } from "../shared/session.js";
import { parseDuration, parseTimestamp, toTimestamp } from "../shared/time.js";
import { drawBacklog, drawFigures, drawQueues, drawRegionTable, drawRota } from "./figures.js";
import { formatClock, formatRegion, t } from "./format.js";
import { drawMap } from "./map.js";
import { Today } from "./today.js";

const { a, b, bdi, button, code, form, h1, header, input, label, main, p } = tags;
/** Figures arrive once a second, and count as stale after this time. */
const STALE_MS = 5000;

const latest = signal(/** @type {Api.Wallboard | undefined} */ (undefined));
const stream = signal(/** @type {ReturnType<typeof watch> | undefined} */ (undefined));
const signInError = signal("");
/** The map's labels are too small to read on a phone. */
const asTable = signal(matchMedia("(width < 40em)").matches);

function followBoard() {
  stream.value = watch(
    "PageService/WatchWallboard",
    () => ({}),
    (board) => {
      displayNames.value = board.names;
      latest.value = board;
    },
    {
      silenceMs: STALE_MS,
      onEnd(error) {
        if (error?.code !== "unauthenticated" && error?.code !== "permission_denied")
          return setTimeout(followBoard, STALE_MS);
        // A stream that never began lacked the cookie of an accepted sign-in.
        const isDropped = !latest.value && error.code === "unauthenticated";
        stream.value = latest.value = undefined;
        signInError.value = t(isDropped ? "noCookie" : "rejected");
      },
    },
  );
}

/** @param {import("preact").TargetedSubmitEvent<HTMLFormElement>} event */
function submitKey(event) {
  event.preventDefault();
  signIn(event.currentTarget.key.value).then(followBoard, (error) => {
    signInError.value = t(ApiError.from(error).transient ? "unreachable" : "rejected");
  });
}

function drawSignIn() {
  return form(
    { onSubmit: submitKey },
    label({}, t("key"), input({ name: "key", type: "password", required: true })),
    p(
      { class: "soft" },
      t("keyHelp"),
      code({ dir: "ltr" }, "meridian keys create wall --role wallboard"),
    ),
    p({ role: "alert", class: "now" }, signInError.value),
    button({ class: "primary" }, t("signIn")),
    document.documentElement.dataset.oidc === "true" &&
      a({ href: locate("/wall/sign-in") }, t("company")),
  );
}

/** @param {Api.Wallboard} board */
function drawCluster({ nodes = [] }) {
  const reachable = nodes.filter((node) => !node.unreachable).length;
  const leader = nodes.find((node) => node.leader);
  return p(
    { class: reachable < nodes.length ? "now" : "soft" },
    reachable < nodes.length && "▲ ",
    t("nodes", { reachable, all: nodes.length }),
    leader && ` · ${t("leader", { region: formatRegion(leader.regionId) })}`,
  );
}

function Wallboard() {
  const board = latest.value;
  if (!board || !stream.value) {
    return main(
      { class: "entrance" },
      h1({}, t("title")),
      stream.value ? p({}, t("connecting")) : drawSignIn(),
    );
  }
  const staleMs = parseDuration(board.staleness);
  const stale = stream.value.state.value !== "live" || staleMs > STALE_MS;
  const time = formatClock(toTimestamp(parseTimestamp(board.clusterTime) - staleMs));
  return [
    header(
      {},
      h1({}, "Meridian"),
      bdi({ class: "soft" }, board.workspaceName),
      p({ role: "status", class: "soon" }, stale && `◆ ${t("stale", { time })}`),
      !stale && drawCluster(board),
      button(
        {
          "aria-keyshortcuts": "Alt+T",
          "aria-pressed": asTable.value,
          onClick: () => (asTable.value = !asTable.value),
        },
        t("table"),
      ),
      b({}, formatClock(board.clusterTime)),
    ),
    main(
      { class: stale ? "board stale" : "board" },
      drawFigures(board),
      asTable.value ? drawRegionTable(board) : drawMap(board),
      drawBacklog(board),
      drawQueues(board),
      drawRota(board),
      h(Today, { isLive: !stale }),
    ),
  ];
}

/**
 * Replaces a board that has failed to render. It retries by itself, because nobody is at its keys.
 * @param {import("../shared/elements.js").FailureProps} props
 */
function Failure({ retry }) {
  useEffect(() => {
    const timer = setInterval(retry, STALE_MS);
    return () => clearInterval(timer);
  }, [retry]);
  return main(
    { class: "entrance" },
    h1({}, t("title")),
    p({ role: "alert", class: "now" }, t("renderFailed")),
    button({ class: "primary", onClick: reloadPage }, t("reloadPage")),
  );
}

/** Browsers release the lock when the page is hidden, and may deny it to save power. */
function keepScreenAwake() {
  navigator.wakeLock?.request().catch(() => {});
}

document.title = `${t("title")} · Meridian`;
const session = await resumeSession();
if (session.signedIn) followBoard();
if (session.error) signInError.value = t("rejected");
render(h(ErrorBoundary, { failure: Failure }, h(Wallboard, {})), document.body);
document.addEventListener("visibilitychange", keepScreenAwake);
addEventListener("keydown", (event) => {
  if (event.altKey && event.code === "KeyT") asTable.value = !asTable.value;
});
keepScreenAwake();
reloadOnNewVersion();

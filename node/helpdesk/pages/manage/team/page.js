// An agent's view of the team: the lines of their queues, and the colleagues at work.
import { h } from "preact";
import { useEffect } from "preact/hooks";
import { tags } from "../../shared/elements.js";
import { queueName } from "../../shared/names.js";
import { parseTimestamp } from "../../shared/time.js";
import { formatWait } from "../../shared/wait.js";
import { locale } from "../../shared/words.js";
import { isVisible } from "../../desk/alerts.js";
import { now } from "../../desk/clock.js";
import { t } from "../../desk/dialog-text.js";
import * as kit from "../../desk/kit/kit.js";
import { locatePage } from "../../desk/pages.js";
import { fileOptions, readLiveDesk } from "../../desk/state.js";
import { formatNumber, t as desk } from "../../desk/text.js";
import { renderFailure, useLoad } from "../load.js";

/** @import { ComponentChildren } from "preact" */

const { a, bdi, main, p, section, span, table, tbody, td, th, thead, tr } = tags;

/** A stream would send each change of a queue or a colleague to every desk, so the page polls. */
const POLL_MS = 30_000;
/** The node lists no more colleagues. */
const COLLEAGUES_MAX = 100;

/** Shows a line's length and its longest wait. @param {{ count?: number, since?: Api.Timestamp }} props */
function Line({ count, since }) {
  const wait = since && t("longestWait", { time: formatWait(now.value - parseTimestamp(since)) });
  return td({}, formatNumber(count), " ", wait && span({ class: "soft" }, wait));
}

/** @param {Api.DeskQueue} queue @param {boolean} hasEmail */
function renderQueue(queue, hasEmail) {
  const { queueId, open, waiting, oldestArrivedAt, backlog, oldestBacklogAt } = queue;
  const href = locatePage("inbox", { list: "waiting", queue: queueId });
  return tr(
    { key: queueId },
    th(
      { scope: "row" },
      a({ class: "link", href }, bdi({}, queueName(queueId))),
      !open && [" ", kit.renderBadge(desk("closed"))],
    ),
    h(Line, { count: waiting, since: oldestArrivedAt }),
    hasEmail && h(Line, { count: backlog, since: oldestBacklogAt }),
  );
}

/** @param {Api.Colleague} colleague */
function renderColleague({ agentId, name = "", presence = "PRESENCE_OFFLINE", ...slots }) {
  return tr(
    { key: agentId },
    th({ scope: "row" }, kit.renderPerson({ name, size: 24 }, bdi({}, name))),
    td({}, kit.renderPresence(presence)),
    td({ class: "soft" }, desk("slots", { load: slots.load ?? 0, capacity: slots.capacity ?? 0 })),
  );
}

/** @param {string} title @param {string[]} columns @param {ComponentChildren[]} rows @param {string | false} note */
function renderTable(title, columns, rows, note) {
  const heads = columns.map((column) => th({ scope: "col" }, column));
  return section(
    { "aria-label": title },
    kit.renderSectionHead(title),
    rows.length > 0 && table({ class: "table" }, thead({}, tr({}, heads)), tbody({}, rows)),
    note && p({ class: "soft" }, note),
  );
}

export function Page() {
  const load = useLoad(() => readLiveDesk());
  useEffect(() => {
    if (!isVisible.value) return;

    // A tab that returns from the background has old figures.
    if (load.value) load.reload();
    const timer = setInterval(load.reload, POLL_MS);
    return () => clearInterval(timer);
  }, [isVisible.value]);

  const head = kit.renderPageHead(desk("page_team"));
  if (!load.value) return main({}, head, renderFailure(load));

  const { queues = [], colleagues = [] } = load.value;
  const own = queues.filter(({ served }) => served);
  const hasEmail = Boolean(fileOptions.value.email) || own.some(({ backlog }) => backlog);
  const people = colleagues
    .filter(({ bot, offDuty, load }) => !bot && (!offDuty || load))
    .sort(({ name = "" }, { name: other = "" }) => name.localeCompare(other, locale));
  return main(
    { class: "team-page" },
    head,
    renderTable(
      t("yourQueues"),
      [desk("queue"), desk("live"), ...(hasEmail ? [desk("email")] : [])],
      own.map((queue) => renderQueue(queue, hasEmail)),
      !own.length && t("noQueues"),
    ),
    renderTable(
      t("atWork"),
      [desk("name"), desk("presence"), desk("chats")],
      people.map(renderColleague),
      people.length ? colleagues.length >= COLLEAGUES_MAX && t("moreAtWork") : t("nobodyAtWork"),
    ),
  );
}

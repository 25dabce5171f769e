// The team editor: people, absences, teams, schedules and saved replies.
import { useSignal } from "@preact/signals";
import { call } from "../../shared/api.js";
import { tags } from "../../shared/elements.js";
import { parseTimestamp } from "../../shared/time.js";
import { renderButton } from "../../desk/controls.js";
import { formatLanguage, joinParts, t as desk } from "../../desk/text.js";
import { renderFailure, useLoad } from "../load.js";
import { locatePage } from "../../desk/pages.js";
import {
  HAS_LINKS,
  describeSchedule,
  editAbsence,
  editPerson,
  editReply,
  editSchedule,
  editTeam,
  findBreakTeam,
  findTimeZone,
  invitePerson,
} from "./forms.js";
import { formatShifts, formatSpan, t, toLocalTime } from "./text.js";

/** @import { ComponentChildren } from "preact" */
/** @import { RosterView } from "./editor.js" */

const { a, div, h1, input, main, nav, p, section, span, table, tbody, td, th, thead, tr } = tags;

/** The most people in the table. The search finds the others. */
const PEOPLE_SHOWN = 200;

const TABS = /** @type {const} */ (["people", "absences", "teams", "schedules", "replies"]);

async function readRoster() {
  const [roster, { accounts = [] }] = await Promise.all([
    call("RosterService/GetRoster", {}),
    call("AccountService/ListAccounts", {}),
  ]);
  return { roster, accounts };
}

/** @param {import("../../desk/pages.js").PageProps} props */
export function Page({ params }) {
  const load = useLoad(readRoster);
  const search = useSignal("");
  const current = TABS.find((tab) => tab === params.tab) ?? "people";
  const links = TABS.map((tab) =>
    a({ href: locatePage("people", { tab }), "aria-current": tab === current && "page" }, t(tab)),
  );

  /** @param {Awaited<ReturnType<typeof readRoster>>} value */
  function renderTab({ roster, accounts }) {
    const view = { roster, reload: load.reload };
    if (current === "people") return renderPeople(view, accounts, search);
    const render = {
      absences: renderAbsences,
      teams: renderTeams,
      schedules: renderSchedules,
      replies: renderReplies,
    };
    return render[current](view);
  }

  return main(
    { class: "page people" },
    h1({}, desk("page_people")),
    nav({ class: "row tabs", "aria-label": desk("page_people") }, links),
    renderFailure(load),
    load.value && section({ class: "card" }, renderTab(load.value)),
  );
}

/**
 * Renders a table whose rows start with their name.
 * @param {string[]} headings
 * @param {ComponentChildren[][]} rows
 */
function renderTable(headings, rows) {
  if (!rows.length) return p({ class: "soft" }, t("empty"));
  return div(
    { class: "scrolls", tabIndex: 0 },
    table(
      {},
      thead(
        {},
        tr(
          {},
          headings.map((heading) => th({ scope: "col" }, heading)),
        ),
      ),
      tbody(
        {},
        rows.map(([name, ...cells]) =>
          tr(
            {},
            th({ scope: "row" }, name),
            cells.map((cell) => td({}, cell)),
          ),
        ),
      ),
    ),
  );
}

/** @param {string} label @param {() => unknown} run */
const renderLink = (label, run) => renderButton({ label, run }, "link");

/** @param {string} label @param {() => unknown} run @param {ComponentChildren} [before] */
function renderAdd(label, run, before) {
  return div({ class: "row" }, before, renderButton({ label, run }, "primary far"));
}

/**
 * Renders an object's id as a button, or as text if the reader cannot change the object.
 * @param {RosterView} view
 * @param {string} kind
 * @param {() => unknown} edit
 */
function renderId({ roster }, kind, id = "", edit) {
  if (!roster.readOnly?.includes(`${kind}/${id}`)) return renderLink(id, edit);
  return [id, " ", span({ class: "chip", title: t("readOnlyHint") }, t("readOnly"))];
}

/** @param {Api.Agent | Api.Team} owner */
function listLanguages({ languages = [] }) {
  return languages.map(({ language }) => formatLanguage(language)).join(", ");
}

/** @param {Api.GetRosterResponse} roster @param {string | undefined} agentId */
function isAbsent({ absences = [], clusterTime }, agentId) {
  const now = parseTimestamp(clusterTime);
  return absences.some(
    ({ agent, startsAt, endsAt }) =>
      agent === agentId && parseTimestamp(startsAt) <= now && now < parseTimestamp(endsAt),
  );
}

/** @param {RosterView} view @param {Api.Account[]} accounts @param {{ value: string }} search */
function renderPeople(view, accounts, search) {
  const { roster } = view;
  const wanted = search.value.trim().toLowerCase();
  const found = (roster.agents ?? [])
    .filter(({ id, name, team }) => joinParts(id, name, team).toLowerCase().includes(wanted))
    .sort((one, other) => String(one.name).localeCompare(String(other.name)));

  const rows = found.slice(0, PEOPLE_SHOWN).map((agent) => [
    [
      renderLink(agent.name ?? "", () => editPerson(view, agent)),
      isAbsent(roster, agent.id) && [" ", span({ class: "chip soon" }, t("absent"))],
      div({ class: "soft" }, accounts.find(({ name }) => name === agent.id)?.email ?? agent.id),
    ],
    agent.team,
    agent.queues?.join(", "),
    listLanguages(agent),
    describeSchedule(roster, agent.schedule),
    div(
      { class: "row row-links" },
      renderLink(t("addAbsence"), () => editAbsence(view, { agent: agent.id })),
      HAS_LINKS && !agent.bot && renderLink(t("link"), () => invitePerson(view, agent)),
    ),
  ]);
  const searchField = input({
    type: "search",
    placeholder: desk("search"),
    "aria-label": desk("search"),
    value: search.value,
    onInput: ({ currentTarget }) => (search.value = currentTarget.value),
  });
  return [
    renderAdd(t("addPerson"), () => editPerson(view), searchField),
    renderTable(
      [t("name"), t("team"), t("queues"), t("languages"), t("schedule"), t("actions")],
      rows,
    ),
    found.length > rows.length && p({ class: "soft" }, t("morePeople")),
    !roster.supervisesAll && p({ class: "soft" }, t("scopeHint")),
  ];
}

/** @param {RosterView} view */
function renderAbsences(view) {
  const { roster } = view;
  const rows = [...(roster.absences ?? [])]
    .sort((one, other) => parseTimestamp(other.startsAt) - parseTimestamp(one.startsAt))
    .map((absence) => {
      const name = roster.agents?.find(({ id }) => id === absence.agent)?.name ?? "";
      const timeZone = findTimeZone(roster, absence.agent);
      const edit = renderLink(name, () => editAbsence(view, absence));
      return [edit, formatSpan(absence, timeZone), timeZone, absence.note];
    });
  return [
    p({ class: "soft" }, t("absencesHint")),
    renderTable([t("name"), t("period"), t("timeZone"), t("note")], rows),
  ];
}

/** @param {RosterView} view */
function renderTeams(view) {
  const rows = (view.roster.teams ?? []).map((team) => [
    renderId(view, "team", team.id, () => editTeam(view, team)),
    team.queues?.join(", "),
    listLanguages(team),
    describeSchedule(view.roster, team.schedule),
  ]);
  return [
    renderAdd(t("addTeam"), () => editTeam(view)),
    renderTable([t("team"), t("queues"), t("languages"), t("schedule")], rows),
  ];
}

/** @param {RosterView} view */
function renderSchedules(view) {
  const { roster } = view;
  const schedules = (roster.schedules ?? []).filter(({ id }) => !findBreakTeam(roster, id));
  const rows = schedules.map((schedule) => {
    const today = toLocalTime(parseTimestamp(roster.clusterTime), schedule.timeZone ?? "UTC").slice(
      0,
      10,
    );
    const coming = (schedule.holidays ?? []).filter((date) => date >= today).sort();
    return [
      renderId(view, "schedule", schedule.id, () => editSchedule(view, schedule)),
      formatShifts(schedule.week),
      schedule.timeZone,
      coming.slice(0, 3).join(", ") + (coming.length > 3 ? " …" : ""),
    ];
  });
  return [
    renderAdd(t("addSchedule"), () => editSchedule(view)),
    renderTable([t("schedule"), t("shifts"), t("timeZone"), t("holidays")], rows),
  ];
}

/** @param {RosterView} view */
function renderReplies(view) {
  const rows = (view.roster.savedReplies ?? []).map((reply) => [
    renderId(view, "saved_reply", reply.id, () => editReply(view, reply)),
    span({ dir: "auto" }, reply.text),
    reply.queues?.join(", ") ?? t("allQueues"),
    t(reply.public ? "bots" : "staff"),
  ]);
  return [
    renderAdd(t("addReply"), () => editReply(view)),
    renderTable([t("id"), t("text"), t("queues"), t("shownBy")], rows),
  ];
}

// The forms for people, absences, teams, schedules and saved replies.
import { call, createId } from "../../shared/api.js";
import { tags } from "../../shared/elements.js";
import { parseTimestamp, toTimestamp } from "../../shared/time.js";
import { openDialog, renderButton, renderField } from "../../desk/controls.js";
import { announce, attempt, sendCommand } from "../../desk/state.js";
import { openEditor } from "./editor.js";
import {
  ID_RULES,
  LUNCH,
  WORKDAYS,
  renderChecks,
  renderInput,
  renderLanguageTags,
  renderLanguages,
  renderRows,
  renderSelect,
  renderShifts,
  renderSkills,
} from "./fields.js";
import { fromLocalTime, t, toLocalTime } from "./text.js";

/** @import { RosterView } from "./editor.js" */
/** @import { Draft } from "./fields.js" */

const { datalist, div, input, label, option, p, textarea } = tags;

const DAY_MS = 86_400_000;
const REPLY_VARIABLES = "{{visitor_name}}, {{agent_name}}, {{workspace_name}}";

/** False if people sign in at an identity provider. */
export const HAS_LINKS = document.documentElement.dataset.oidc !== "true";

/** @param {string[]} ids */
const listChoices = (ids = []) => ids.map((id) => [id, id]);

/** @param {Api.GetRosterResponse} roster @param {string | undefined} agentId */
export function findTimeZone(roster, agentId) {
  const agent = roster.agents?.find(({ id }) => id === agentId);
  return roster.regions?.find(({ id }) => id === agent?.region)?.timeZone ?? "UTC";
}

/** Returns the team whose break group has this schedule. @param {Api.GetRosterResponse} roster */
export function findBreakTeam(roster, scheduleId = "") {
  const [, teamId, number] = scheduleId.match(/^(.*)\.break-(\d+)$/) ?? [];
  return roster.teams?.find(({ id, breaks = [] }) => id === teamId && +number <= breaks.length);
}

/** Names a schedule. A break group's is shown by its breaks. @param {Api.GetRosterResponse} roster */
export function describeSchedule(roster, scheduleId = "") {
  const team = findBreakTeam(roster, scheduleId);
  if (!team) return scheduleId || t("noSchedule");

  const { breaks = [] } = roster.schedules?.find(({ id }) => id === scheduleId) ?? {};
  const times = breaks.map(({ from }) => from).join(", ");
  return t("withBreak", { schedule: team.schedule ?? "", times });
}

/** Renders the settings that people and teams have. @param {RosterView} view @param {Draft} draft */
function renderSettings({ roster }, draft, isTeam = false) {
  const regions = listChoices(roster.regions?.map(({ id = "" }) => id));
  if (!draft.region) regions.unshift(["", "–"]);
  const ids = ["", ...(roster.schedules ?? []).map(({ id = "" }) => id)];
  const schedules = ids
    .filter((id) => {
      const team = findBreakTeam(roster, id);
      return !team || team.id === draft.team || id === draft.schedule;
    })
    .map((id) => [id, describeSchedule(roster, id)]);
  const capacity = { type: "number", required: !isTeam, min: 1, max: 1000 };
  return [
    div(
      { class: "pair" },
      renderSelect(t("region"), draft.region ?? "", regions, (id) => (draft.region = id)),
      renderInput(t("capacity"), draft, "capacity", capacity),
    ),
    renderSelect(t("schedule"), draft.schedule ?? "", schedules, (id) => (draft.schedule = id)),
    renderChecks(t("queues"), draft, "queues", listChoices(roster.queueIds)),
    renderLanguages(draft),
    renderSkills(draft),
  ];
}

/** Drops the settings of queues that are no longer served. @param {Draft} draft */
function dropUnserved(draft) {
  /** @type {Api.ServedQueue[]} */
  const served = draft.served ?? [];
  return { ...draft, served: served.filter(({ queue }) => draft.queues?.includes(queue)) };
}

/** Returns the settings of a new person or team. @param {Api.GetRosterResponse} roster */
function createDraft({ regions = [], queueIds = [] }) {
  const languages = [{ language: "en", level: "LANGUAGE_LEVEL_FLUENT" }];
  const queues = queueIds.length === 1 ? queueIds : [];
  return { region: regions[0]?.id, capacity: 3, queues, languages };
}

/** Derives an id from a name, as far as it has Latin letters. */
function suggestId(name = "") {
  const words = name
    .normalize("NFD")
    .replace(/\p{M}/gu, "")
    .toLowerCase()
    .match(/[a-z0-9]+/g);
  return (words ?? []).join(".").slice(0, 64);
}

/** @param {RosterView} view @param {Api.Agent} [agent] */
export function editPerson(view, agent) {
  const { roster } = view;
  /** @type {Draft} */
  const draft = structuredClone(agent) ?? createDraft(roster);
  const account = { email: "" };
  const findId = () => draft.id ?? suggestId(draft.name);
  const joinable = (roster.teams ?? []).filter(
    ({ id }) => !roster.readOnly?.includes(`team/${id}`),
  );
  const teamIds = new Set([draft.team, ...joinable.map(({ id }) => id)].filter(Boolean));

  /** @param {string} teamId */
  function joinTeam(teamId) {
    const left = findBreakTeam(roster, draft.schedule);
    const { id, breaks, ...shared } = joinable.find(({ id }) => id === teamId) ?? {};
    if (left) draft.schedule = left.schedule;
    Object.assign(draft, structuredClone(shared), { team: teamId });
  }

  openEditor(agent?.name ?? t("addPerson"), view, {
    isNew: !agent,
    timeZone: agent && findTimeZone(roster, agent.id),
    renderFields: () => [
      div(
        { class: "pair" },
        renderInput(t("name"), draft, "name", { required: true, maxLength: 128 }),
        !agent && renderInput(t("signInName"), draft, "id", { ...ID_RULES, value: findId() }),
      ),
      !agent && HAS_LINKS && renderInput(t("email"), account, "email", { type: "email" }),
      teamIds.size > 0 &&
        renderSelect(
          t("team"),
          draft.team ?? "",
          [["", t("noTeam")], ...listChoices([...teamIds])],
          joinTeam,
        ),
      renderSettings(view, draft),
    ],
    buildEdit: () => ({ agents: [{ ...dropUnserved(draft), id: findId() }] }),
    remove:
      agent &&
      (() =>
        confirmRemoval(view, t("removePerson", { name: draft.name }), {
          removeAgents: [draft.id],
        })),
    onSaved: () =>
      !agent &&
      HAS_LINKS &&
      attempt(() => invitePerson(view, { ...draft, id: findId() }, account.email)),
  });
}

/** Gives a person a sign-in link. @param {RosterView} view @param {Api.Agent} agent */
export async function invitePerson(view, { id, name = "" }, email = "") {
  const { link, emailed } = await sendCommand((requestId) =>
    call("AccountService/InvitePerson", { requestId, name: id, email }),
  );
  view.reload();

  const address = link && new URL(link, location.href).href;
  /** @param {string} text */
  const copy = (text) => navigator.clipboard.writeText(text).then(() => announce(t("copied")));
  openDialog(
    t("linkFor", { name }),
    emailed && p({}, t("linkEmailed")),
    address && [
      p({}, t("linkHint")),
      renderField(t("link"), {
        value: address,
        readOnly: true,
        dir: "ltr",
        onFocus: ({ currentTarget }) => currentTarget.select(),
      }),
      div(
        { class: "row" },
        renderButton({ label: t("copy"), run: () => copy(address) }, "primary"),
      ),
    ],
  );
}

/** @param {RosterView} view @param {string} question @param {Api.EditRosterRequest} edit */
function confirmRemoval(view, question, edit) {
  const renderFields = () => p({}, question);
  openEditor(t("delete"), view, { renderFields, buildEdit: () => edit, action: t("delete") });
}

/** @param {RosterView} view @param {Api.Absence} absence A new one has only its `agent`. */
export function editAbsence(view, absence) {
  const { roster } = view;
  const { agent = "" } = absence;
  const timeZone = findTimeZone(roster, agent);
  const name = roster.agents?.find(({ id }) => id === agent)?.name ?? agent;
  const today = toLocalTime(parseTimestamp(roster.clusterTime), timeZone).slice(0, 10);
  const tomorrow = new Date(Date.parse(today) + DAY_MS).toISOString().slice(0, 10);
  const draft = {
    from: absence.id ? toLocalTime(parseTimestamp(absence.startsAt), timeZone) : `${today}T00:00`,
    to: absence.id ? toLocalTime(parseTimestamp(absence.endsAt), timeZone) : `${tomorrow}T00:00`,
    note: absence.note,
  };
  const id = absence.id ?? `${agent.slice(0, 50)}-${createId().slice(0, 8)}`;
  /** @param {string} local */
  const convert = (local) =>
    Date.parse(`${local}Z`) > 0 ? toTimestamp(fromLocalTime(local, timeZone)) : undefined;
  const time = { type: "datetime-local", required: true };

  openEditor(t("absenceOf", { name }), view, {
    timeZone,
    renderFields: () => [
      div(
        { class: "pair" },
        renderInput(t("from"), draft, "from", time),
        renderInput(t("to"), draft, "to", { ...time, min: draft.from }),
      ),
      p({ class: "soft" }, t("timesIn", { timeZone })),
      renderInput(t("note"), draft, "note", { maxLength: 200 }),
      p({ class: "soft" }, t("noteHint")),
    ],
    buildEdit: () => ({
      absences: [
        { id, agent, startsAt: convert(draft.from), endsAt: convert(draft.to), note: draft.note },
      ],
    }),
    remove: absence.id
      ? () => confirmRemoval(view, t("removeAbsence", { name }), { removeAbsences: [id] })
      : undefined,
  });
}

/** @param {RosterView} view @param {Api.Team} [team] */
export function editTeam(view, team) {
  /** @type {Draft} */
  const draft = structuredClone(team) ?? createDraft(view.roster);

  openEditor(team?.id ?? t("addTeam"), view, {
    isNew: !team,
    renderFields: () => [
      team ? p({ class: "soft" }, t("teamHint")) : renderInput(t("id"), draft, "id", ID_RULES),
      renderSettings(view, draft, true),
      renderRows(
        [t("breakGroups"), t("addBreakGroup")],
        (draft.breaks ??= []),
        { times: [LUNCH] },
        (group, index) =>
          renderShifts(
            [t("breakGroup", { number: index + 1 }), t("addBreak")],
            (group.times ??= []),
            LUNCH,
          ),
      ),
    ],
    buildEdit: () => ({ teams: [dropUnserved(draft)] }),
  });
}

/** @param {RosterView} view @param {Api.Schedule} [schedule] */
export function editSchedule(view, schedule) {
  const workday = { days: WORKDAYS, from: "09:00", to: "17:00" };
  const blank = { timeZone: view.roster.regions?.[0]?.timeZone, week: [workday] };
  const {
    id,
    timeZone,
    week = [],
    breaks = [],
    holidays = [],
  } = structuredClone(/** @type {Api.Schedule} */ (schedule ?? blank));
  const draft = { id, timeZone, week, breaks, holidays };
  const zones = Intl.supportedValuesOf("timeZone").map((value) => option({ value }));

  openEditor(id ?? t("addSchedule"), view, {
    isNew: !schedule,
    timeZone: schedule?.timeZone,
    renderFields: () => [
      div(
        { class: "pair" },
        !schedule && renderInput(t("id"), draft, "id", ID_RULES),
        renderInput(t("timeZone"), draft, "timeZone", { required: true, list: "time-zones" }),
      ),
      datalist({ id: "time-zones" }, zones),
      renderShifts([t("shifts"), t("addShift")], week, workday),
      renderShifts([t("breaks"), t("addBreak")], breaks, LUNCH),
      renderRows([t("holidays"), t("addHoliday")], holidays, "", (_, index) =>
        renderInput(t("date"), holidays, String(index), { type: "date", required: true }),
      ),
    ],
    buildEdit: () => ({ schedules: [{ ...draft, holidays: [...new Set(holidays)].sort() }] }),
  });
}

/** @param {string} text @param {Draft} draft @param {string} key @param {Draft} props */
function renderTextArea(text, draft, key, props) {
  /** @param {Event & { currentTarget: HTMLTextAreaElement }} event */
  const onInput = ({ currentTarget }) => (draft[key] = currentTarget.value);
  return label(
    { class: "field wide" },
    text,
    textarea({ value: draft[key], onInput, rows: 3, dir: "auto", ...props }),
  );
}

/** Renders a saved reply in one language. @param {Draft} version @param {Draft} reply */
function renderReplyVersion(version, reply) {
  version.lines ??= version.phrasings?.join("\n") ?? "";
  return [
    renderInput(t("replyTitle"), version, "title", {
      required: !!reply.public,
      maxLength: 80,
      dir: "auto",
    }),
    renderInput(t("languageCode"), version, "language", {
      required: version !== reply,
      list: "language-tags",
    }),
    renderTextArea(t("text"), version, "text", { required: true }),
    renderTextArea(t("phrasings"), version, "lines", {}),
  ];
}

/** Turns the lines of the form into phrasings. @param {Draft} version */
function buildReplyVersion({ lines = "", ...version }) {
  const phrasings = String(lines)
    .split("\n")
    .map((line) => line.trim());
  return { ...version, phrasings: [...new Set(phrasings)].filter(Boolean) };
}

/** @param {RosterView} view @param {Api.SavedReply} [reply] */
export function editReply(view, reply) {
  const { queueIds = [], supervisesAll } = view.roster;
  /** @type {Draft} */
  const draft = structuredClone(reply) ?? { queues: supervisesAll ? [] : queueIds };
  /** @type {Draft[]} */
  const translations = draft.translations ?? [];
  const onClick = () => (draft.public = !draft.public);

  openEditor(reply?.id ?? t("addReply"), view, {
    isNew: !reply,
    renderFields: () => [
      !reply && renderInput(t("id"), draft, "id", ID_RULES),
      div({ class: "pair" }, renderReplyVersion(draft, draft)),
      p({ class: "soft" }, t("variables", { names: REPLY_VARIABLES })),
      label(
        { class: "choice" },
        input({ type: "checkbox", checked: !!draft.public, onClick }),
        t("replyPublic"),
      ),
      renderRows([t("translations"), t("addTranslation")], translations, {}, (version) =>
        renderReplyVersion(version, draft),
      ),
      renderLanguageTags(),
      renderChecks(t("queues"), draft, "queues", listChoices(queueIds), !supervisesAll),
      supervisesAll && p({ class: "soft" }, t("replyHint")),
    ],
    buildEdit: () => ({
      savedReplies: [
        { ...buildReplyVersion(draft), translations: translations.map(buildReplyVersion) },
      ],
    }),
    remove:
      reply &&
      (() =>
        confirmRemoval(view, t("removeReply", { id: draft.id }), {
          removeSavedReplies: [draft.id],
        })),
  });
}

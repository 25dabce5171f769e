// The section for offices. An office is a region together with its schedule, so one form has both.
import { h } from "preact";
import { tags } from "../../shared/elements.js";
import { renderButton } from "../../desk/controls.js";
import { renderEmpty } from "../../desk/kit/kit.js";
import { addStyles } from "../../desk/styles.js";
import { t as hours } from "../hours/text.js";
import { renderFailure, useLoad } from "../load.js";
import { readPeople } from "../people/access.js";
import { listZoneChoices } from "../people/fields.js";
import { nameZone, t as people } from "../people/text.js";
import { listObjectChoices, renderSelect, renderText } from "./controls.js";
import { findSetting, listObjects, nameObject, stored } from "./draft.js";
import { renderHours } from "./hours.js";
import { askOffice, findHours, nameHours, removeOffice, restore } from "./offices/edits.js";
import { describeLanguages, renderNotices, renderPeople } from "./offices/people.js";
import { DayStrip } from "./offices/strip.js";
import { t } from "./offices/text.js";
import { chooseObject, renderLock, renderPicker, renderRow, renderSection } from "./rows.js";
import { formatList, t as settings } from "./text.js";
import styles from "./offices/offices.css";

/** @import { InputEvent } from "./controls.js" */

const { div, p } = tags;

addStyles(styles);

/** Names the other offices that work by an office's schedule. @param {string} id */
function listSharers(id) {
  const { schedule } = findSetting("region", id).value;
  const others = listObjects("region").filter(
    (other) => other.id !== id && other.schedule === schedule,
  );
  return others.map((other) => nameObject("region", other.id));
}

/**
 * Ties a field of an office to that of its schedule, which follows as long as the two agree.
 * @param {string} id
 * @param {"name" | "timeZone"} field
 * @param {(value: string) => string} derive Returns the schedule's value for the office's.
 */
function bindPair(id, field, derive = (value) => value) {
  const own = findSetting("region", id).at(field);
  const copy = findHours(id).at(field);
  const follows = !copy.lock && !listSharers(id).length && copy.value === derive(own.value ?? "");

  /** @param {InputEvent} event */
  function onInput({ currentTarget: { value } }) {
    own.set(value);
    if (follows) copy.set(derive(value));
  }
  return { own, setting: follows ? [own, copy] : own, onInput };
}

/** @param {string} id */
function renderNameAndZone(id) {
  const name = bindPair(id, "name", nameHours);
  const zone = bindPair(id, "timeZone");
  const zones = listZoneChoices(zone.own.saved ?? zone.own.value);
  return [
    renderRow(
      { label: settings("name"), setting: name.setting },
      renderText(settings("name"), name.own, {
        placeholder: id,
        maxLength: 128,
        onInput: name.onInput,
      }),
    ),
    renderRow(
      { label: people("timeZone"), hint: hours("zoneHint"), setting: zone.setting },
      renderSelect(people("timeZone"), zone.own, zones, { onInput: zone.onInput }),
    ),
  ];
}

/** Shows the schedule only if it is not simply the office's own, as a file may have it. @param {string} id */
function renderScheduleChoice(id) {
  const office = findSetting("region", id);
  const setting = office.at("schedule");
  const sharers = listSharers(id);
  const timeZone = findHours(id).value?.timeZone;
  const isOwn = !sharers.length && timeZone === office.value.timeZone;
  if (isOwn && !(office.saved && setting.isChanged)) return;

  return renderRow(
    { label: people("schedule"), setting },
    renderSelect(people("schedule"), setting, listObjectChoices("schedule")),
    sharers.length > 0 && p({ class: "soft" }, t("shared", { list: formatList(sharers) })),
    p({ class: "soft" }, people("timesIn", { timeZone: nameZone(timeZone) })),
  );
}

/** @param {import("../../desk/pages.js").PageProps} props */
function View({ params }) {
  const id = chooseObject("region", params.id);
  const load = useLoad(readPeople, stored.value.version);
  const view = load.value && { ...load.value, reload: load.reload };
  const title = settings("offices");
  const add = { label: t("add"), run: askOffice };
  if (!id) {
    const action = renderLock(findSetting("region").lock) ?? renderButton(add);
    return renderSection(
      { title },
      renderEmpty("globe", t("empty"), { text: t("emptyHint"), action }),
    );
  }

  const [week, ...otherHours] = renderHours(findSetting("region", id).value.schedule);
  const remove = view && { label: settings("remove"), run: () => removeOffice(id, view.roster) };
  return renderSection(
    { title, id, picker: renderPicker("region", id, { add, remove }) },
    h(DayStrip, { current: id, describe: (office) => view && describeLanguages(office, view) }),
    view && renderNotices(view),
    div(
      { key: id },
      renderNameAndZone(id),
      renderScheduleChoice(id),
      week,
      renderRow(
        { label: t("people"), hint: t("peopleHint") },
        view ? renderPeople(id, view) : renderFailure(load),
      ),
      otherHours,
    ),
  );
}

/** @type {Record<string, import("./wording.js").Wording>} */
const FIELDS = {
  name: { label: settings("name") },
  timeZone: { label: people("timeZone"), format: nameZone },
  schedule: { label: people("schedule"), format: (id) => nameObject("schedule", id) },
  neighbors: { label: t("neighbors"), format: (id) => nameObject("region", id) },
};

/** @param {{ kind: string, id: string, field: string }} place */
function findHost({ kind, id, field }) {
  if (kind !== "schedule" || !/^($|week|breaks|holidays|closures)/.test(field)) return;
  return listObjects("region").find(({ schedule }) => schedule === id)?.id;
}

/** @type {import("./page.js").Section} */
export const section = { View, describe: ({ field }) => FIELDS[field], findHost, restore };

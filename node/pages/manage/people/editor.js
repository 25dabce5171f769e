// The dialog that edits a draft, shows the coverage gaps that it opens, and saves it.
import { useSignal } from "@preact/signals";
import { h } from "preact";
import { call } from "../../shared/api.js";
import { tags } from "../../shared/elements.js";
import { closeDialog, openDialog, renderButton } from "../../desk/controls.js";
import { announce, checkSignIn, refreshDirectory, sendCommand } from "../../desk/state.js";
import { formatLanguage, joinParts, t as desk } from "../../desk/text.js";
import { formatSpan, t } from "./text.js";

/** @import { ComponentChildren } from "preact" */
/** @typedef {{ roster: Api.GetRosterResponse, reload: () => void }} RosterView */

/**
 * @typedef {object} EditorProps
 * @property {() => ComponentChildren} renderFields
 * @property {() => Api.EditRosterRequest} buildEdit
 * @property {boolean} [isNew] True if the edit must not replace an object.
 * @property {string} [action] The label of the submit button.
 * @property {string} [timeZone] The zone in which gaps are shown. Defaults to the reader's.
 * @property {() => void} [remove] Asks to remove the object.
 * @property {() => unknown} [onSaved]
 */

const { button, div, form, li, p, ul } = tags;

const GAPS_SHOWN = 4;
const READER_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** @param {string} title @param {RosterView} view @param {EditorProps} props */
export function openEditor(title, view, props) {
  openDialog(title, h(Editor, { view, ...props }));
}

/**
 * Returns the stored objects that an edit replaces or removes.
 * @param {Api.GetRosterResponse} roster
 * @param {Api.EditRosterRequest} edit
 */
function listTouched(roster, edit) {
  /** @param {{ id?: string }[]} stored @param {{ id?: string }[]} put @param {string[]} removed */
  const pick = (stored = [], put = [], removed = []) =>
    stored.filter(({ id = "" }) => removed.includes(id) || put.some((other) => other.id === id));
  return [
    pick(roster.agents, edit.agents, edit.removeAgents),
    pick(roster.teams, edit.teams),
    pick(roster.schedules, edit.schedules),
    pick(roster.absences, edit.absences, edit.removeAbsences),
    pick(roster.savedReplies, edit.savedReplies, edit.removeSavedReplies),
  ].flat();
}

/** @param {Api.EditRosterRequest} edit */
function sendEdit(edit) {
  return sendCommand((requestId) => call("RosterService/EditRoster", { ...edit, requestId }));
}

/** @param {EditorProps & { view: RosterView }} props */
function Editor(props) {
  const { view, renderFields, buildEdit, isNew, action = t("save"), remove, onSaved } = props;
  const renders = useSignal(0);
  const problem = useSignal("");
  const isBusy = useSignal(false);
  /** The gaps on screen, and the edit that opens them. */
  const warning = useSignal(
    /** @type {{ edit: string, preview: Api.EditRosterResponse } | undefined} */ (undefined),
  );

  /** Saves the draft, unless it opens gaps that the reader has not seen. Returns any problem. */
  async function save() {
    const edit = structuredClone(buildEdit());
    const latest = await call("RosterService/GetRoster", {});
    const touched = listTouched(latest, edit);
    if (isNew && touched.length) return t("idTaken", { id: touched[0].id ?? "" });
    // Changes of other objects do not concern this form.
    if (JSON.stringify(touched) !== JSON.stringify(listTouched(view.roster, edit))) {
      view.reload();
      return t("changedMeanwhile");
    }

    const request = { ...edit, ifVersion: latest.version };
    const preview = await sendEdit({ ...request, dryRun: true });
    const seen = warning.value;
    if (
      preview.gapCount &&
      (seen?.edit !== JSON.stringify(edit) || seen.preview.gapCount !== preview.gapCount)
    ) {
      warning.value = { edit: JSON.stringify(edit), preview };
      return "";
    }

    await sendEdit(request);
    closeDialog();
    announce(t("saved"));
    view.reload();
    refreshDirectory();
    onSaved?.();
    return "";
  }

  /** @param {Event} event */
  async function onSubmit(event) {
    event.preventDefault();
    if (isBusy.value) return;
    isBusy.value = true;
    try {
      problem.value = await save();
    } catch (error) {
      const { code, message } = checkSignIn(error);
      problem.value = code === "unavailable" ? desk("unreachable") : desk("failed", { message });
    } finally {
      isBusy.value = false;
    }
  }

  // The fields change the draft itself, so each event needs a new rendering.
  const refresh = () => renders.value++;
  void renders.value;
  const preview = warning.value?.edit === JSON.stringify(buildEdit()) && warning.value.preview;
  return form(
    { class: "roster-form", onSubmit, onInput: refresh, onClick: refresh },
    div({ class: "stack fields" }, renderFields()),
    preview && renderGaps(preview, props.timeZone),
    problem.value && p({ role: "alert", class: "now" }, problem.value),
    div(
      { class: "row" },
      button({ class: "primary", "aria-busy": isBusy.value }, preview ? t("saveAnyway") : action),
      renderButton({ label: desk("cancel"), run: closeDialog }),
      remove && renderButton({ label: t("delete"), run: remove }, "far"),
    ),
  );
}

/** @param {Api.EditRosterResponse} preview */
function renderGaps({ gaps = [], gapCount = 0 }, timeZone = READER_ZONE) {
  const lines = gaps
    .slice(0, GAPS_SHOWN)
    .map(({ queueId, language, span = {} }) =>
      li({}, joinParts(queueId, formatLanguage(language), formatSpan(span, timeZone))),
    );
  const more = gapCount > GAPS_SHOWN && t("moreGaps", { number: gapCount - GAPS_SHOWN });
  return div(
    { class: "gaps soon", role: "alert" },
    p({}, t("gaps")),
    ul({}, lines),
    p({}, joinParts(more, t("timesIn", { timeZone }))),
  );
}

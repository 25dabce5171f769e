// A form whose fields write into a draft, and show their own errors.
import { signal, useSignal } from "@preact/signals";
import { h } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { tags } from "../../shared/elements.js";
import { closeDialog, openDialog, renderButton } from "../../desk/controls.js";
import { addStyles } from "../../desk/styles.js";
import { checkSignIn } from "../../desk/state.js";
import { t as desk } from "../../desk/text.js";
import { t } from "./text.js";
import styles from "./form.css";

/** @import { ComponentChildren } from "preact" */
/** @import { ApiError } from "../../shared/api.js" */
/** @import { Command } from "../../desk/controls.js" */
/** @typedef {Record<string, any>} Draft */

/**
 * @typedef {object} DraftError
 * @property {string} text
 * @property {object} [owner] A part of the draft. Without it, the error concerns the whole form.
 * @property {string} [key] A field of the owner. Without it, the error concerns the owner.
 */

/**
 * @typedef {object} DraftFormProps
 * @property {() => ComponentChildren} renderFields
 * @property {() => ComponentChildren} [renderWarning]
 * @property {() => string} nameAction Returns the label of the submit button.
 * @property {() => Promise<DraftError | void>} submit
 * @property {(error: ApiError) => DraftError | undefined} explain Words the node's rejection.
 * @property {Command} [removal]
 */

const { button, div, form, p } = tags;

addStyles(styles);

const errors = signal(/** @type {(DraftError & { id: string })[]} */ ([]));
/** The number of errors so far. A new one moves the focus. */
let errorCount = 0;

/** @param {object} [owner] @param {string} [key] */
function findError(owner, key) {
  return errors.value.find((error) => error.owner === owner && error.key === key);
}

/** @param {DraftError} error */
export function addError(error) {
  clearError(error.owner, error.key);
  errors.value = [...errors.value, { ...error, id: `error-${++errorCount}` }];
}

/** @param {object} [owner] @param {string} [key] */
export function clearError(owner, key) {
  const found = findError(owner, key);
  errors.value = errors.value.filter((error) => error !== found);
}

/** @param {object} [owner] @param {string} [key] */
export function renderError(owner, key) {
  const error = findError(owner, key);
  return error && p({ id: error.id, class: "error now", role: "alert" }, error.text);
}

/** Words a browser's objection, whose own text names no cure. @param {HTMLInputElement} control */
function describeValidity({ type, validity, min, max }) {
  if (type === "number") return t("outOfRange", { min: Number(min), max: Number(max) });
  if (validity.patternMismatch) return t("notPlain");
  if (type === "email") return desk("invalid_email");
  if (validity.rangeUnderflow) return t("endsEarly");
  return t(/checkbox|select/.test(type) ? "notChosen" : "notFilled");
}

/** Returns the properties that tie a control to its error. @param {object} owner @param {string} key */
export function linkError(owner, key) {
  const error = findError(owner, key);
  /** @param {Event} event */
  function onInvalid(event) {
    event.preventDefault();
    const control = /** @type {HTMLInputElement} */ (event.currentTarget);
    addError({ owner, key, text: describeValidity(control) });
  }
  return { onInvalid, "aria-invalid": error && true, "aria-describedby": error?.id };
}

/** @param {string} title @param {DraftFormProps} props */
export function openDraftForm(title, props) {
  errors.value = [];
  openDialog(title, h(DraftForm, props));
}

/** The fields scroll in a low window. The dialog would then give the focus to their box. */
function markFirstField() {
  const first = document.querySelector("dialog .fields :is(input, select, textarea):enabled");
  first?.toggleAttribute("autofocus", true);
}

function revealFirstError() {
  const error = document.querySelector("dialog .fields .error");
  const control = error?.parentElement?.querySelector("input, select, textarea, button");
  /** @type {HTMLElement | null | undefined} */ (control)?.focus();
  error?.scrollIntoView({ block: "nearest" });
}

/** @param {ApiError} error @returns {DraftError} */
function describeFailure({ code, message }) {
  if (code === "unavailable") return { text: desk("unreachable") };
  return { text: code === "permission_denied" ? t("readOnlyHint") : desk("failed", { message }) };
}

/** @param {DraftFormProps} props */
function DraftForm({ renderFields, renderWarning, nameAction, submit, explain, removal }) {
  const renders = useSignal(0);
  const isBusy = useSignal(false);
  useLayoutEffect(markFirstField, []);
  useLayoutEffect(revealFirstError, [errorCount]);

  /** @param {Event} event */
  async function onSubmit(event) {
    event.preventDefault();
    if (isBusy.value) return;
    isBusy.value = true;
    try {
      const error = await submit();
      if (error) addError(error);
    } catch (thrown) {
      const error = checkSignIn(thrown);
      addError(explain(error) ?? describeFailure(error));
    } finally {
      isBusy.value = false;
    }
  }

  // The fields change the draft itself, so each event needs a new rendering.
  const refresh = () => renders.value++;
  void renders.value;
  // The click comes before the browser's checks, also after the Enter key.
  const onClick = () => (errors.value = []);
  return form(
    { class: "roster-form", onSubmit, onInput: refresh, onClick: refresh },
    div({ class: "stack fields" }, renderFields()),
    renderWarning?.(),
    renderError(),
    div(
      { class: "row dialog-buttons" },
      button({ class: "primary", "aria-busy": isBusy.value, onClick }, nameAction()),
      renderButton({ label: desk("cancel"), run: closeDialog }, "quiet"),
      removal && renderButton(removal, "removal"),
    ),
  );
}

// Buttons, and the two kinds of dialog: a list to pick from, and a form.
import { signal, useSignal } from "@preact/signals";
import { h } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { isComposing } from "../shared/composer.js";
import { icon, tags } from "../shared/elements.js";
import { attempt, settings } from "./state.js";
import { t } from "./text.js";

/** @import { ComponentChildren, JSX, VNode } from "preact" */

/**
 * An action for a button, a key or a list.
 * @typedef {object} Command
 * @property {string} label
 * @property {() => unknown} run
 * @property {string} [key] A single character that runs it.
 * @property {string} [controlKey] A letter that runs it together with Ctrl, also in a field.
 * @property {string} [detail]
 * @property {boolean} [pressed]
 * @property {boolean} [skipsTab] Keeps its button out of the tab order. It then needs a shortcut.
 */

const { button, dialog, div, form, h2, input, kbd, label, p, span } = tags;

/** @param {Command} command */
function renderKey({ key, controlKey }) {
  if (controlKey) return kbd({ "aria-hidden": true }, `Ctrl ${controlKey}`);
  return key && settings.letterKeys.value && kbd({ "aria-hidden": true }, key);
}

/** @param {Command} command */
export function renderButton(command, className = "") {
  const key = settings.letterKeys.value ? command.key : undefined;
  return button(
    {
      type: "button",
      class: className,
      tabIndex: command.skipsTab ? -1 : undefined,
      "aria-pressed": command.pressed,
      "aria-keyshortcuts": command.controlKey ? `Control+${command.controlKey}` : key,
      onClick: () => attempt(command.run),
    },
    command.label,
    renderKey(command),
  );
}

export const CROSS = "M7 7l10 10M17 7L7 17";

/** @param {string} path @param {string} title @param {() => unknown} run */
export function renderIconButton(path, title, run) {
  const onClick = () => attempt(run);
  return button({ type: "button", class: "tool", title, "aria-label": title, onClick }, icon(path));
}

/** @param {string} text @param {JSX.IntrinsicElements["input"]} props */
export function renderField(text, props) {
  return label({ class: "field" }, text, input({ dir: "auto", autocomplete: "off", ...props }));
}

/** Renders radio buttons. @param {string} name @param {Record<string, string>} labels By value. */
export function renderChoices(name, labels) {
  return Object.entries(labels).map(([value, text], index) =>
    label({ class: "choice" }, input({ type: "radio", name, value, defaultChecked: !index }), text),
  );
}

export const currentDialog = signal(/** @type {VNode<any> | undefined} */ (undefined));

/** @param {string} title @param {ComponentChildren[]} children */
export function openDialog(title, ...children) {
  closeDialog();
  currentDialog.value = h(Dialog, { key: crypto.randomUUID(), title, children });
}

/** Closes the dialog. The browser returns the focus to its opener. */
export function closeDialog() {
  document.querySelector("dialog")?.close();
  currentDialog.value = undefined;
}

/** @param {{ title: string, children: ComponentChildren }} props */
function Dialog({ title, children }) {
  useLayoutEffect(() => document.querySelector("dialog")?.showModal(), []);
  return dialog(
    { "aria-labelledby": "dialog-title", onCancel: closeDialog },
    h2({ id: "dialog-title" }, title),
    children,
    renderIconButton(CROSS, t("close"), closeDialog),
  );
}

/** @typedef {{ list: (search: string) => Command[], onSearch?: (text: string) => void }} PickerProps */

/** Opens a searchable list. @param {string} title @param {PickerProps} props */
export function openPicker(title, props) {
  openDialog(title, h(Picker, props));
}

/** @param {PickerProps} props */
function Picker({ list, onSearch }) {
  const search = useSignal("");
  const position = useSignal(0);
  const matches = list(search.value.trim()).filter(({ label, detail = "" }) =>
    `${label} ${detail}`.toLowerCase().includes(search.value.trim().toLowerCase()),
  );
  const active = Math.min(position.value, matches.length - 1);
  useLayoutEffect(() => {
    document.getElementById(`option-${active}`)?.scrollIntoView({ block: "nearest" });
  }, [active]);

  /** @param {Command} command */
  function choose(command) {
    closeDialog();
    attempt(command.run);
  }

  /** @param {KeyboardEvent} event */
  function onKeyDown(event) {
    const step = { ArrowDown: 1, ArrowUp: -1, Enter: 0 }[event.key];
    if (step === undefined || isComposing(event) || !matches.length) return;
    event.preventDefault();
    if (step) position.value = (active + step + matches.length) % matches.length;
    else choose(matches[active]);
  }

  const options = matches.map((command, index) =>
    div(
      {
        id: `option-${index}`,
        role: "option",
        "aria-selected": index === active,
        onClick: () => choose(command),
      },
      span({ dir: "auto" }, command.label),
      span({ class: "soft clipped" }, command.detail),
      renderKey(command),
    ),
  );
  return [
    input({
      type: "text",
      role: "combobox",
      placeholder: t("search"),
      "aria-label": t("search"),
      "aria-controls": "options",
      "aria-expanded": active >= 0,
      "aria-activedescendant": active >= 0 ? `option-${active}` : undefined,
      onKeyDown,
      onInput: ({ currentTarget }) => {
        search.value = currentTarget.value;
        position.value = 0;
        onSearch?.(currentTarget.value);
      },
    }),
    active >= 0
      ? div({ id: "options", role: "listbox", "aria-labelledby": "dialog-title" }, options)
      : p({ id: "options", role: "status", class: "soft" }, t("nothingFound")),
  ];
}

/**
 * @typedef {object} FormProps
 * @property {ComponentChildren} [fields]
 * @property {string} action The label of the submit button.
 * @property {(values: Record<string, string>) => unknown} submit
 */

/** Opens a form that stays until it succeeds. @param {string} title @param {FormProps} props */
export function openForm(title, props) {
  openDialog(title, h(Form, props));
}

/** @param {FormProps} props */
function Form({ fields, action, submit }) {
  const error = useSignal("");
  const busy = useRef(false);

  /** @param {Event & { currentTarget: HTMLFormElement }} event */
  async function onSubmit(event) {
    event.preventDefault();
    if (busy.current) return;
    const element = event.currentTarget;
    const values = [...new FormData(element)].map(([name, value]) => [name, String(value)]);
    busy.current = true;
    await attempt(() => submit(Object.fromEntries(values)), error);
    busy.current = false;
    if (!error.value && element.isConnected) closeDialog();
  }

  return form(
    { class: "stack", onSubmit },
    fields,
    error.value && p({ role: "alert", class: "now" }, error.value),
    div(
      { class: "row" },
      button({ class: "primary" }, action),
      renderButton({ label: t("cancel"), run: closeDialog }),
    ),
  );
}

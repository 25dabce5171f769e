// The buttons and keys that write Markdown's signs into the message field.
import { t } from "./text.js";

/** @import { Command } from "./controls.js" */

const findField = () => /** @type {HTMLTextAreaElement} */ (document.getElementById("composer"));

/** The bullet or number at the start of a line, with its indentation. */
const LIST_MARKER = /^\s*([-*•]|\d+[.)]) /;

/**
 * Replaces a part of the field's text. Then it selects the new text, without `margins` at its ends.
 * @param {{ start: number, end: number }} range
 * @param {string} text
 * @param {number[]} margins
 */
function replace({ start, end }, text, [before, after]) {
  const field = findField();
  field.focus();
  field.setSelectionRange(start, end);
  // No newer call lets the browser undo the insertion.
  document.execCommand(text ? "insertText" : "delete", false, text);
  field.setSelectionRange(start + before, start + text.length - after);
}

/** Returns the selection without its blanks, and with whole words. Signs work only around those. */
function selectWords() {
  let { value, selectionStart: start, selectionEnd: end } = findField();
  while (start < end && /\s/.test(value[start])) start++;
  while (start < end && /\s/.test(value[end - 1])) end--;

  // Scripts without blanks have no such word boundaries.
  const letter = /[\p{sc=Latin}\p{sc=Cyrillic}\p{sc=Greek}\p{sc=Arabic}\p{sc=Hebrew}\p{M}\d]/u;
  while (letter.test(value[start - 1] ?? "")) start--;
  while (letter.test(value[end] ?? "")) end++;
  return { start, end, text: value.slice(start, end) };
}

/** Puts a sign around the selected words of each line, or takes it away. @param {string} sign */
function toggleSign(sign) {
  const { value } = findField();
  const { start, end, text } = selectWords();
  if (text.includes("\n") && sign === "`") return rewriteLines((lines) => ["```", ...lines, "```"]);
  if (text.includes("\n")) {
    const marked = text.replace(/^( *(?:[-*•] +|\d+[.)] +)?)(\S.*?) *$/gm, `$1${sign}$2${sign}`);
    return replace({ start, end }, marked, [0, 0]);
  }

  const size = sign.length;
  const isMarked = value.slice(0, start).endsWith(sign) && value.startsWith(sign, end);
  if (isMarked) replace({ start: start - size, end: end + size }, text, [0, 0]);
  else replace({ start, end }, sign + text + sign, [size, size]);
}

/** Rewrites the lines that the selection touches. @param {(lines: string[]) => string[]} rewrite */
function rewriteLines(rewrite) {
  const { value, selectionStart, selectionEnd } = findField();
  const start = value.slice(0, selectionStart).lastIndexOf("\n") + 1;
  const end = `${value}\n`.indexOf("\n", Math.max(selectionStart, selectionEnd - 1));
  const text = rewrite(value.slice(start, end).split("\n")).join("\n");
  replace({ start, end }, text, [selectionStart === selectionEnd ? text.length : 0, 0]);
}

function toggleList() {
  rewriteLines((lines) => {
    const isList = lines.every((line) => LIST_MARKER.test(line));
    return lines.map((line) => (isList ? "" : "- ") + line.replace(LIST_MARKER, ""));
  });
}

/** Makes a link, and selects the part that is missing. */
function addLink() {
  const { start, end, text } = selectWords();
  const isAddress = /^https?:\/\/\S+$/.test(text);
  const link = isAddress ? `[](${text})` : `[${text}](https://)`;
  const isLabelled = text && !isAddress;
  replace({ start, end }, link, isLabelled ? [text.length + 3, 1] : [1, link.length - 1]);
}

/** @returns {Command[]} */
export function listFormatCommands() {
  return [
    { label: t("bold"), icon: "bold", keys: "Mod B", run: () => toggleSign("**") },
    { label: t("italic"), icon: "italic", keys: "Mod I", run: () => toggleSign("_") },
    { label: t("bulletList"), icon: "list", run: toggleList },
    { label: t("addLink"), icon: "link", run: addLink },
    { label: t("code"), icon: "code", run: () => toggleSign("`") },
  ];
}

/** Returns what a letter does together with Ctrl or ⌘, while the field is in use. */
export function findFormatAction(/** @type {string} */ letter) {
  if (document.activeElement !== findField() || findField().readOnly) return;
  return listFormatCommands().find(({ keys }) => keys === `Mod ${letter}`)?.run;
}

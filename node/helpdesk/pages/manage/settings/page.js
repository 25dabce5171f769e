// The settings page: a list of sections, one draft for all of them, and the bar that saves it.
//
// A section is a module that exports `section`, and has a row in `SECTIONS`. Its own texts are in
// `settings-NAME` of `words/manage/`, and `loadStyle` adds its own styles. Its address is
// `#/settings?section=NAME&id=OBJECT`. `draft.js` has the values, `rows.js` the layout, and
// `controls.js` the fields:
//
//   function View({ params }) {
//     const id = chooseObject("widget", params.id);
//     const title = findSetting("widget", id).at("title");
//     return renderSection(
//       { title: t("widget"), id, picker: renderPicker("widget", id, { add, remove }), aside: preview },
//       renderRow({ label: t("title"), hint: t("titleHint"), setting: title }, renderText(t("title"), title)),
//     );
//   }
//
// `findSetting(kind, deriveId(kind, name)).set({ ... })` adds an object, and `set(undefined)` removes it.
// `describe` words each field once, for the row's "Before", the bar, the review and the history.
import { h } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { tags } from "../../shared/elements.js";
import { attachMenu } from "../../desk/controls.js";
import { renderCount, renderIcon } from "../../desk/kit/kit.js";
import { locatePage, openPage } from "../../desk/pages.js";
import { addStyles } from "../../desk/styles.js";
import { isNarrow } from "../../desk/state.js";
import { t as desk } from "../../desk/text.js";
import { renderFailure, useLoad } from "../load.js";
import { describeWarning } from "../warnings.js";
import { Bar } from "./bar.js";
import { changes, refreshSettings, stored } from "./draft.js";
import { section as email } from "./email.js";
import { section as history } from "./history.js";
import { section as hours } from "./hours.js";
import { section as invitations } from "./invitations.js";
import { section as offices } from "./offices.js";
import { locateForm } from "./problems.js";
import { section as queues } from "./queues.js";
import { section as start } from "./start.js";
import { t } from "./text.js";
import { section as topics } from "./topics.js";
import { readHistory } from "./versions.js";
import { section as widget } from "./widget.js";
import { listLines, sections } from "./wording.js";
import styles from "./review.css";

/** @import { FunctionComponent } from "preact" */
/** @import { ApiError } from "../../shared/api.js" */
/** @import { PageProps } from "../../desk/pages.js" */
/** @import { Change } from "./changes.js" */
/** @import { Problem } from "./draft.js" */

/**
 * @typedef {object} Section
 * @property {FunctionComponent<PageProps>} View
 * @property {(change: Change) => import("./wording.js").Wording | undefined} [describe]
 *   Words a change of a field, or of a list's entry. The page words whole objects.
 * @property {() => Problem[]} [check] Finds the draft's mistakes before the review.
 * @property {(place: { kind: string, id: string, field: string }, error: ApiError) => string | undefined} [explain]
 *   Words the node's rejection of a field, such as `origins`.
 * @property {(error: ApiError) => Problem | undefined} [locate] Claims a rejection that names another field.
 * @property {(place: { kind: string, id: string, field: string }) => string | undefined} [findHost]
 *   Returns the object whose form also has this field of another section.
 * @property {(id: string) => void} [restore] Brings back what was removed together with an object.
 * @property {() => boolean} [isShown]
 */

/**
 * `shows` matches the section's fields, written as `KIND.FIELD`.
 * @typedef {Section & { name: string, label: string, icon: import("../../desk/kit/kit.js").IconName, shows?: RegExp }} SectionEntry
 */

const { a, button, div, h2, main, nav, span } = tags;

addStyles(styles);

const INVITATION_FIELDS = "invitations|quietPages|reinvite|uninvited";

/** @type {SectionEntry[]} */
const SECTIONS = [
  { ...start, name: "start", label: t("start"), icon: "flag" },
  {
    ...queues,
    name: "queues",
    label: t("queues"),
    icon: "layers",
    shows: /^(queue\.|workspace\.requiredSkills)/,
  },
  { ...offices, name: "offices", label: t("offices"), icon: "globe", shows: /^region\./ },
  { ...hours, name: "hours", label: t("hours"), icon: "clock", shows: /^schedule\./ },
  {
    ...widget,
    name: "widget",
    label: t("widget"),
    icon: "message-square",
    shows: RegExp(`^widget\\.(?!${INVITATION_FIELDS})`),
  },
  {
    ...invitations,
    name: "invitations",
    label: t("invitations"),
    icon: "hand",
    shows: RegExp(`^widget\\.(${INVITATION_FIELDS})`),
  },
  {
    ...email,
    name: "email",
    label: t("email"),
    icon: "mail",
    shows: /^(support_address|workspace)\./,
  },
  { ...topics, name: "topics", label: t("topics"), icon: "tag", shows: /^topic\./ },
  { ...history, name: "history", label: t("history"), icon: "history", shows: /./ },
];
sections.push(...SECTIONS);

/** @param {SectionEntry} section */
function countChanges(section) {
  const own = changes.value.filter((change) => locateForm(change).section === section.name);
  return listLines(own).length;
}

/** A narrow window has no room for the list. @param {SectionEntry[]} shown @param {SectionEntry} current */
function renderMenu(shown, current) {
  const list = () =>
    shown.map((section) => {
      const { name, label, icon } = section;
      const count = countChanges(section);
      const run = () => openPage("settings", { section: name });
      return {
        label,
        icon,
        detail: count ? t("changes", { count }) : "",
        pressed: section === current,
        run,
      };
    });
  return button(
    attachMenu(desk("page_settings"), list),
    renderIcon(current.icon),
    current.label,
    renderIcon("chevron-down"),
  );
}

/** @param {SectionEntry} section @param {boolean} isCurrent */
function renderLink(section, isCurrent) {
  const count = countChanges(section);
  return a(
    {
      href: locatePage("settings", { section: section.name }),
      "aria-current": isCurrent && "page",
    },
    renderIcon(section.icon),
    span({}, section.label),
    renderCount(count, t("changes", { count })),
  );
}

/** @param {PageProps} props */
export function Page({ params }) {
  const load = useLoad(refreshSettings);
  useLoad(readHistory, stored.value.version);
  const isLoaded = Boolean(stored.value.clusterTime);
  const shown = SECTIONS.filter(
    ({ name, isShown }) => name === params.section || !isShown || (isLoaded && isShown()),
  );
  const current = shown.find(({ name }) => name === params.section) ?? shown[0];
  useLayoutEffect(() => {
    // The first section may vanish with a save, so the address names it.
    if (isLoaded && current.name !== params.section)
      openPage("settings", { section: current.name }, { replaces: true });
  }, [isLoaded, params.section]);

  return div(
    { class: "settings" },
    nav(
      { class: "settings-list", "aria-labelledby": "settings-title" },
      h2({ id: "settings-title" }, desk("page_settings")),
      isNarrow.value
        ? renderMenu(shown, current)
        : shown.map((section) => renderLink(section, section === current)),
    ),
    main(
      {},
      stored.value.notices?.map((notice) =>
        tags.p({ class: "banner soon", role: "status" }, describeWarning(notice)),
      ),
      isLoaded
        ? h(current.View, { key: current.name, params })
        : [tags.h1({ class: "visually-hidden" }, desk("page_settings")), renderFailure(load)],
      h(Bar, {}),
    ),
  );
}

// The previews of the widget and of an invitation. Both run the code that visitors get.
//
// The widget's own page runs in a frame whose policy forbids every call. This module plays the
// website's loader, and replaces that frame's `fetch` by `answerCall`.
import { useSignal } from "@preact/signals";
import { useLayoutEffect, useRef } from "preact/hooks";
import { findInk, splitColor } from "../../../embed/brand.js";
import { InvitationCard } from "../../../invitation/card.js";
import { tags } from "../../../shared/elements.js";
import { renderIcon, renderTabs } from "../../../desk/kit/kit.js";
import { me } from "../../../desk/state.js";
import { draft } from "../draft.js";
import { findColor } from "./color.js";
import { answerCall } from "./sample-node.js";
import { readWidgetText, t } from "./text.js";

/** @import { ComponentChildren } from "preact" */
/** @import { Scene } from "./sample-node.js" */

const { div, h2, iframe, p, section, span } = tags;

/** @type {Scene["state"][]} */
const STATES = ["open", "inLine", "closed"];

/** @param {ComponentChildren} choice @param {ComponentChildren} picture @param {string} note */
function renderPane(choice, picture, note) {
  return section(
    { class: "preview-pane", "aria-label": t("preview") },
    div({ class: "preview-head" }, h2({}, t("preview")), choice),
    picture,
    p({ class: "soft small" }, note),
  );
}

/** Shows a scene in the widget's frame. Returns the frame's `ref`. @param {Scene} scene */
function useScene(scene) {
  const frame = useRef(/** @type {HTMLIFrameElement | null} */ (null));
  const newest = useRef(scene);
  newest.current = scene;

  useLayoutEffect(() => {
    /** The widget asks for its context before it makes any call. @param {MessageEvent} event */
    function answerWidget({ source, origin, data }) {
      const widget = frame.current?.contentWindow;
      if (source !== widget || origin !== location.origin) return;
      if (data?.type === "height" && frame.current)
        frame.current.style.maxBlockSize = data.height ? `${data.height}px` : "";
      if (data?.type !== "context") return;

      Object.assign(widget ?? {}, {
        fetch: async (/** @type {string} */ url) => answerCall(url, newest.current),
      });
      widget?.postMessage({ type: "context", wanted: true });
    }
    addEventListener("message", answerWidget);
    return () => removeEventListener("message", answerWidget);
  }, []);

  useLayoutEffect(() => {
    // The widget reads its settings again whenever it opens.
    for (const open of [false, true])
      frame.current?.contentWindow?.postMessage({ type: "shown", open });
  }, [JSON.stringify(scene)]);
  return frame;
}

/** @param {{ widget: Api.Widget, language: string }} props */
export function WidgetPreview({ widget, language }) {
  const state = useSignal(STATES[0]);
  const { displayName, agentName, emailFrom } = me.value;
  const name = agentName ?? displayName;
  const frame = useScene({
    widget: { ...widget, color: findColor(widget.color) },
    organisation: draft.value.workspace?.name ?? "",
    sendsEmail: Boolean(emailFrom),
    state: state.value,
    language,
    message: readWidgetText(language, "hello"),
    team: name ? [{ name }] : [],
  });

  const tabs = STATES.map((value) => ({
    label: t(`state_${value}`),
    pressed: value === state.value,
    run: () => (state.value = value),
  }));
  // English comes next, so that the reader's own languages play no part.
  const src = `/embed/draft/preview?language=${encodeURIComponent(language)}&language=en`;
  // A new frame adds no step to the browser's history, but a new address would.
  const picture = iframe({ key: src, ref: frame, src, title: t("preview"), inert: true });
  return renderPane(renderTabs(t("state"), tabs), picture, t("previewNote"));
}

/** @param {{ widget: Api.Widget, language: string, text?: Api.InvitationText }} props */
export function InvitationPreview({ widget, language, text }) {
  const launcher = useRef(/** @type {HTMLSpanElement | null} */ (null));
  const card = useRef(/** @type {InvitationCard | undefined} */ (undefined));
  const background = findColor(widget.color);

  useLayoutEffect(() => {
    if (!launcher.current) return;
    card.current ??= new InvitationCard(launcher.current, "right");
    if (!text?.text) return card.current.hide();

    const words = { text: "", accept: "", decline: "", ...text, textLanguage: language };
    const answers = { onAccept() {}, onDecline() {} };
    card.current.show({ token: "", queue: "", ...words, language }, answers);
    // The card would otherwise fade in after each key.
    const root = launcher.current.previousElementSibling?.shadowRoot;
    for (const animation of root?.getAnimations() ?? []) animation.finish();
  }, [text, language, background]);

  const style = { background, color: findInk(splitColor(background)) };
  const picture = div(
    { class: "sample-site", dir: "ltr", inert: true },
    span(
      { ref: launcher, class: "sample-launcher", style },
      renderIcon("message-square"),
      readWidgetText(language, "chat"),
    ),
  );
  return renderPane(null, picture, t(text?.text ? "invitesIfFree" : "invitesNobody"));
}

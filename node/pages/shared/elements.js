// Typed element functions, as in `tags.p({ class: "soft" }, "Hello")`.
import { h } from "preact";

/** @import { ComponentChildren, JSX, VNode } from "preact" */

export const tags =
  /**
   * @type {{ [Tag in keyof JSX.IntrinsicElements]:
   *   (props?: JSX.IntrinsicElements[Tag], ...children: ComponentChildren[]) => VNode }}
   */ (new Proxy({}, { get: (_, tag) => h.bind(null, String(tag)) }));

/** Draws a decorative icon from a path on a grid of 24. @param {string} d */
export function icon(d) {
  return tags.svg({ class: "icon", viewBox: "0 0 24 24", "aria-hidden": true }, tags.path({ d }));
}

/** Turns the web addresses in a text into links. @param {string} text */
export function linkify(text) {
  return text
    .split(/(https?:\/\/[!#-;=?-~]*[\w/=#-])/)
    .map((part, index) =>
      index % 2 ? tags.a({ href: part, target: "_blank", rel: "noreferrer" }, part) : part,
    );
}

// The styles that the desk loads on demand.
import { locateAsset } from "../shared/assets.js";

/** Adds the style sheet of a manager's page. @param {string} path Relative to `manage/`. */
export function loadStyles(path) {
  const href = locateAsset(`manage/${path}`);
  if (document.querySelector(`link[href="${href}"]`)) return;
  return new Promise((onload, onerror) => {
    const properties = { rel: "stylesheet", href, onload, onerror };
    document.head.append(Object.assign(document.createElement("link"), properties));
  });
}

/** @type {Set<string>} */
const added = new Set();

/**
 * Adds the styles that a part of a page imports. They cost no request, and follow all style sheets
 * of `loadStyles` in the cascade.
 * @param {string} text
 */
export function addStyles(text) {
  if (added.has(text)) return;
  added.add(text);

  const sheet = new CSSStyleSheet();
  sheet.replaceSync(text);
  document.adoptedStyleSheets.push(sheet);
}

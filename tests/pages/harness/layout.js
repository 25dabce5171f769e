/**
 * Lists the texts that overlap or are cut off, and a page that scrolls sideways. It runs in the
 * browser, so it holds its own helpers. An open dialog is checked in place of the page behind it.
 *
 * A text may be out of sight in three cases:
 * - The reader can scroll up or down to it.
 * - It is in a table or a code block that scrolls sideways on a narrow screen.
 * - A user wrote it, it ends in an ellipsis, and a link or a button leads to the rest.
 */
export function findLayoutFaults() {
  const TOLERANCE_PX = 1.5;
  /** A font's box is taller than its letters. This share at its top and its bottom is ignored. */
  const LEADING = 0.2;
  const NARROW_PX = 960;
  const root = document.documentElement;
  const view = document.querySelector("dialog:modal") ?? document.body;
  const faults = new Set();

  function quote(text) {
    return JSON.stringify(text.trim().slice(0, 60));
  }

  /** Lists an element and the ancestors that can clip it, innermost first. */
  function listContainers(element) {
    if (!element || element === document.body) return [];

    const { position } = getComputedStyle(element);
    if (position === "fixed") return [element];
    const parent = position === "absolute" ? element.offsetParent : element.parentElement;
    return [element, ...listContainers(parent)];
  }

  /** Returns false for a hidden element, also if screen readers get it. */
  function isShown(element) {
    return (
      element.checkVisibility({ opacityProperty: true, visibilityProperty: true }) &&
      listContainers(element).every((one) => getComputedStyle(one).clipPath === "none")
    );
  }

  /** Returns true for an element that covers the content that scrolls below it. */
  function isCover(element) {
    const { position, backgroundColor } = getComputedStyle(element);
    return /fixed|sticky/.test(position) && backgroundColor.startsWith("rgb(");
  }

  /** Lists each visible line of each text. */
  function listLines() {
    const walker = document.createTreeWalker(view, NodeFilter.SHOW_TEXT);
    const lines = [];
    while (walker.nextNode()) {
      const node = walker.currentNode;
      const { data: text, parentElement: element } = node;
      if (!text.trim() || !isShown(element)) continue;

      const containers = listContainers(element);
      const clippers = containers.filter((one) => getComputedStyle(one).overflow !== "visible");
      const cover = containers.find(isCover);
      const range = new Range();
      range.selectNodeContents(node);
      for (const { left, right, top, bottom, width, height } of range.getClientRects()) {
        const box = { left, right, top: top + LEADING * height, bottom: bottom - LEADING * height };
        if (width) lines.push({ node, text, element, clippers, cover, box });
      }
    }
    return lines;
  }

  function intersects(boxes) {
    const findMin = (side) => Math.min(...boxes.map((box) => box[side]));
    const findMax = (side) => Math.max(...boxes.map((box) => box[side]));
    const width = findMin("right") - findMax("left");
    return Math.min(width, findMin("bottom") - findMax("top")) > TOLERANCE_PX;
  }

  function overlaps(first, second) {
    // A line with an ellipsis has two boxes: the whole and the shortened one.
    if (first.node === second.node && first.box.top === second.box.top) return false;
    if (first.cover !== second.cover || !intersects([first.box, second.box])) return false;

    // Two texts in one container scroll into view together.
    const separate = [...first.clippers, ...second.clippers].filter(
      (one) => first.clippers.includes(one) !== second.clippers.includes(one),
    );
    const frames = separate.map((one) => one.getBoundingClientRect());
    return intersects([first.box, second.box, ...frames]);
  }

  function exceeds(box, frame, start, end) {
    return box[start] < frame[start] - TOLERANCE_PX || box[end] > frame[end] + TOLERANCE_PX;
  }

  /** Returns true if a container shortens a user's text, and the reader can open the rest. */
  function isExcerpt(element, { textOverflow, webkitLineClamp }) {
    const hasEllipsis = textOverflow === "ellipsis" || webkitLineClamp !== "none";
    const isByUser =
      element.closest("bdi, [dir=auto]") || getComputedStyle(element).unicodeBidi === "plaintext";
    const opener =
      element.closest("a, button, [role=option], [title]") ??
      element.closest("article, li, tr")?.querySelector("a, button");
    return hasEllipsis && isByUser && opener;
  }

  function isCutOff({ element, clippers, box: { ...box } }) {
    for (const clipper of clippers) {
      const style = getComputedStyle(clipper);
      if (isExcerpt(element, style)) return false;

      const frame = clipper.getBoundingClientRect();
      const isWide = !clipper.matches("main") && clipper.contains(element.closest("table, pre"));
      if (isWide && innerWidth < NARROW_PX && /auto|scroll/.test(style.overflowX))
        Object.assign(box, { left: frame.left, right: frame.right });
      if (/auto|scroll/.test(style.overflowY))
        Object.assign(box, { top: frame.top, bottom: frame.bottom });

      if (style.overflowX !== "visible" && exceeds(box, frame, "left", "right")) return true;
      if (style.overflowY !== "visible" && exceeds(box, frame, "top", "bottom")) return true;
    }

    const page = { left: 0, right: root.clientWidth, top: -scrollY, bottom: Infinity };
    return exceeds(box, page, "left", "right") || exceeds(box, page, "top", "bottom");
  }

  /** Returns a field's placeholder or chosen option if it is too wide. These have no text boxes. */
  function findCutLabel(field) {
    const { fontWeight, fontSize, fontFamily, paddingLeft, paddingRight } = getComputedStyle(field);
    const text = field.selectedOptions?.[0]?.label ?? (field.value ? "" : field.placeholder);
    const arrowPx =
      field.matches("select") && getComputedStyle(field).appearance !== "none" ? 16 : 0;
    const room = field.clientWidth - parseFloat(paddingLeft) - parseFloat(paddingRight) - arrowPx;

    const canvas = new OffscreenCanvas(1, 1).getContext("2d");
    canvas.font = `${fontWeight} ${fontSize} ${fontFamily}`;
    return text && canvas.measureText(text).width > room + TOLERANCE_PX && text;
  }

  const lines = listLines();
  for (const [index, line] of lines.entries()) {
    if (isCutOff(line)) faults.add(`${quote(line.text)} is cut off`);
    for (const other of lines.slice(index + 1).filter((other) => overlaps(line, other)))
      faults.add(`${quote(line.text)} overlaps ${quote(other.text)}`);
  }

  const fields = [...view.querySelectorAll("select, input[placeholder]")].filter(isShown);
  for (const text of fields.map(findCutLabel).filter(Boolean))
    faults.add(`${quote(text)} is cut off`);

  // A button and the arrow for its choices look like one.
  const primary = "button.primary:enabled:not(.send-buttons > [aria-haspopup])";
  const filled = [...view.querySelectorAll(primary)].filter(isShown);
  if (document.querySelector(".desk, .screen") && filled.length > 1)
    faults.add(
      `${filled.map((button) => quote(button.textContent)).join(" and ")} are both filled`,
    );

  if (root.scrollWidth > root.clientWidth) faults.add("the page scrolls sideways");
  if (!lines.length) faults.add("the page has no text");
  return [...faults];
}

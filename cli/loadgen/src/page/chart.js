// Draws line charts as SVG. This file and report.js form one module in the page.

const MARGIN = { top: 20, right: 16, bottom: 24, left: 56 };

/** Creates an element. Strings become text, so no value of a report is read as markup. */
function h(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

function svg(tag, attributes = {}, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children.flat().filter((child) => child || child === 0));
  return element;
}

function formatNumber(value) {
  if (value == null) return "–";
  return value.toLocaleString("en", { maximumFractionDigits: Math.abs(value) < 100 ? 1 : 0 });
}

function formatMs(ms) {
  if (ms == null) return "–";
  // A report stores a failed call as a latency of one hour.
  if (ms >= 3_600_000) return "failed";
  if (ms < 1000) return `${formatNumber(ms)} ms`;
  return `${(ms / 1000).toLocaleString("en", { maximumSignificantDigits: 3 })} s`;
}

function formatSeconds(seconds) {
  const whole = Math.round(seconds);
  const parts = [
    [Math.floor(whole / 3600), "h"],
    [Math.floor(whole / 60) % 60, "m"],
    [whole % 60, "s"],
  ];
  const shown = parts.filter(([count]) => count > 0).map((part) => part.join(""));
  return shown.join(" ") || "0s";
}

/** Returns a round step that divides `span` into at most `count` parts. */
function findStep(span, count, steps = []) {
  const power = 10 ** Math.floor(Math.log10(span / count));
  const candidates = [...steps, ...[1, 2, 5, 10].map((factor) => factor * power)];
  return candidates.find((step) => step * count >= span);
}

function listMultiples(step, max) {
  return Array.from({ length: Math.floor(max / step + 1e-9) + 1 }, (_, index) => index * step);
}

/** Returns the ticks of the value axis, and the height of a value from 0 to 1. */
function scaleValues(values, logarithmic) {
  if (logarithmic) {
    const exponents = values.map((value) => Math.log10(Math.max(value, 0.1)));
    const low = Math.floor(Math.min(...exponents));
    const span = Math.max(Math.ceil(Math.max(...exponents)) - low, 1);
    return {
      ticks: listMultiples(1, span).map((exponent) => 10 ** (low + exponent)),
      place: (value) => (Math.log10(Math.max(value, 0.1)) - low) / span,
    };
  }

  const max = Math.max(...values, 1);
  const step = Math.max(findStep(max, 4), 1);
  const top = Math.ceil(max / step) * step;
  return { ticks: listMultiples(step, top), place: (value) => value / top };
}

/** Returns a path through the values. A missing value leaves a gap. */
function tracePath(values, xAt, yAt) {
  const segments = values.map((value, index) => {
    if (value == null) return "";
    const point = `${xAt(index).toFixed(1)},${yAt(value).toFixed(1)}`;
    return values[index - 1] == null ? `M${point}` : `L${point}`;
  });
  return segments.join("");
}

/**
 * Returns a chart that follows the width of its container.
 *
 * - `axis`: `{ xs, max, listTicks(count), format(x), formatTick(x), bands: [{ from, to, label }] }`
 * - `series`: `[{ name, tone, values }]`, with one value or `null` for each of `axis.xs`
 * - `limits`: `[{ value, label }]`, drawn as dashed lines
 */
function drawChart({ title, axis, series, limits = [], format = formatNumber, ...options }) {
  const { height = 160, logarithmic = false, dots = false } = options;
  const plot = h("div", { class: "plot", tabindex: 0, role: "img", "aria-label": title });
  const readout = h("span", { class: "readout", "aria-live": "polite" });
  const cursor = svg("line", { class: "cursor", y1: MARGIN.top, y2: height - MARGIN.bottom });
  const measured = series.flatMap(({ values }) => values.filter((value) => value != null));
  const scale = scaleValues([...measured, ...limits.map(({ value }) => value)], logarithmic);
  let width = 0;
  let chosen = null;

  const xOf = (x) => MARGIN.left + (x / axis.max) * (width - MARGIN.left - MARGIN.right);
  const xAt = (index) => xOf(axis.xs[index]);
  const yAt = (value) =>
    MARGIN.top + (1 - scale.place(value)) * (height - MARGIN.top - MARGIN.bottom);

  function drawBand({ from, to, label }) {
    const x = xOf(from);
    const size = xOf(Math.min(to, axis.max)) - x;
    const area = { x, y: MARGIN.top, width: size, height: height - MARGIN.top - MARGIN.bottom };
    const text = size > label.length * 7 && svg("text", { x, y: MARGIN.top - 5 }, label);
    return size > 0 && svg("g", { class: "band" }, svg("rect", area), text);
  }

  function drawRule(value, kind, text) {
    const y = yAt(value);
    const line = svg("line", { x1: xOf(0), x2: xOf(axis.max), y1: y, y2: y });
    const at = { x: MARGIN.left - 8, y: y + 4, "text-anchor": "end" };
    return svg("g", { class: kind }, line, text && svg("text", at, text));
  }

  function drawSeries({ tone, values }) {
    const marks = values.map((value, index) => {
      // A small run has many values between two gaps, which no line shows.
      const isLone = values[index - 1] == null && values[index + 1] == null;
      const hasDot = value != null && (dots || isLone);
      return hasDot && svg("circle", { cx: xAt(index), cy: yAt(value), r: 3 });
    });
    const path = svg("path", { d: tracePath(values, xAt, yAt) });
    return svg("g", { class: `series ${tone}` }, path, marks);
  }

  function draw() {
    width = plot.clientWidth;
    const ticks = axis.listTicks(Math.max(Math.floor(width / 90), 2));
    const labels = ticks.map((x) =>
      svg("text", { x: xOf(x), y: height - 6, "text-anchor": "middle" }, axis.formatTick(x)),
    );
    plot.replaceChildren(
      svg(
        "svg",
        { width, height },
        axis.bands.map(drawBand),
        scale.ticks.map((value) => drawRule(value, "grid", format(value))),
        labels,
        series.map(drawSeries),
        limits.map(({ value }) => drawRule(value, "limit")),
        cursor,
      ),
    );
    choose(chosen);
  }

  /** Shows the values at an index, or the legend alone for `null`. */
  function choose(index) {
    chosen = index;
    const x = index == null ? -10 : xAt(index);
    fill(cursor, { x1: x, x2: x }, []);
    const keys = series.map(({ name, tone, values }) =>
      h("span", { class: `key ${tone}` }, name, index != null && h("b", {}, format(values[index]))),
    );
    readout.replaceChildren(
      ...keys,
      ...limits.map(({ label }) => h("span", { class: "key threshold" }, label)),
      index == null ? "" : h("span", {}, axis.format(axis.xs[index])),
    );
  }

  if (measured.length === 0) return h("p", { class: "soft" }, `${title}: nothing was measured.`);

  function follow(event) {
    const x = event.clientX - plot.getBoundingClientRect().left;
    const distances = axis.xs.map((_, index) => Math.abs(xAt(index) - x));
    choose(distances.indexOf(Math.min(...distances)));
  }

  plot.style.height = `${height}px`;
  plot.onpointermove = plot.onpointerdown = follow;
  plot.onmouseleave = plot.onblur = () => choose(null);
  plot.onkeydown = ({ key }) => {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[key];
    if (step) choose(Math.min(Math.max((chosen ?? -1) + step, 0), axis.xs.length - 1));
  };
  new ResizeObserver(draw).observe(plot);
  return h("figure", {}, h("figcaption", {}, title), plot, readout);
}

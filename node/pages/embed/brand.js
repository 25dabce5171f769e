// Derives readable colours from a brand's colour, for the light and the dark theme.

/** The contrast that WCAG requires of text. */
const CONTRAST_MIN = 4.5;
/** The luminance of `--sunken`, the background with the least contrast, by day and by night. */
const SUNKEN = { day: 0.79, night: 0.03 };

/** @param {number[]} color Red, green and blue, from 0 to 255. */
function measureLuminance(color) {
  const [red, green, blue] = color.map((value) =>
    value <= 10 ? value / 3294 : ((value / 255 + 0.055) / 1.055) ** 2.4,
  );
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}

/** @param {number[]} color @param {number} background A luminance. */
function measureContrast(color, background) {
  const ratio = (measureLuminance(color) + 0.05) / (background + 0.05);
  return Math.max(ratio, 1 / ratio);
}

/** Darkens or lightens a colour until it is readable. @param {number[]} color @param {number} background */
function makeReadable(color, background) {
  const target = background > 0.5 ? 0 : 255;
  for (let share = 0; ; share += 0.02) {
    const mixed = color.map((value) => Math.round(value + (target - value) * share));
    if (measureContrast(mixed, background) >= CONTRAST_MIN) return `rgb(${mixed})`;
  }
}

/** Uses the exact colour for surfaces, and a readable shade for text. @param {string} hex */
export function applyBrand(hex) {
  const color = [1, 3, 5].map((at) => parseInt(hex.slice(at, at + 2), 16));
  const { style, classList } = document.documentElement;
  const shades = [SUNKEN.day, SUNKEN.night].map((ground) => makeReadable(color, ground));

  classList.add("branded");
  style.setProperty("--brand", hex);
  style.setProperty("--on-brand", measureContrast(color, 1) >= CONTRAST_MIN ? "#fff" : "#000");
  style.setProperty("--accent", `light-dark(${shades})`);
}

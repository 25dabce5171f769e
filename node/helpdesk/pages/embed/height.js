// Asks the loader for a frame that is only as tall as its content, until there is a chat.
import { computed } from "@preact/signals";
import { isFramed, memory, postToSite } from "./site.js";
import { shownChats, view } from "./state.js";
import { panel } from "./words.js";

/** A frame that is still hidden cannot be measured, and opens with about the usual height. */
const HEIGHT_MIN = 240;

export const isCompact = computed(() => {
  const hasChat = shownChats.value.length || (!panel.value && memory.chatId);
  return !hasChat && isFramed;
});

/** The last height that the loader got; 0 = the full height. */
let reported = 0;

/** Lists the elements whose heights add up to the widget's. */
const listParts = () => document.querySelectorAll(".widget > :not(main), main > div");

function measureContent() {
  if (!isCompact.value) return 0;

  let needed = 0;
  for (const part of listParts()) {
    const { marginTop, marginBottom } = getComputedStyle(part);
    needed +=
      part.getBoundingClientRect().height + parseFloat(marginTop) + parseFloat(marginBottom);
  }
  // A short menu must not move its Back button from under the pointer.
  const least = view.value === "chat" ? HEIGHT_MIN : reported;
  return Math.max(least, Math.ceil(needed));
}

function reportHeight(height = measureContent()) {
  if (height !== reported) postToSite({ type: "height", height });
  reported = height;
}

const observer = new ResizeObserver(() => reportHeight());

export function askFullHeight() {
  observer.disconnect();
  reportHeight(0);
}

/** Reports the height now, and whenever a part changes its size. Call it after each rendering. */
export function followHeight() {
  observer.disconnect();
  reportHeight();
  if (!isCompact.value) return;
  for (const part of listParts()) observer.observe(part);
}

// Sounds and system notifications.
import { signal } from "@preact/signals";
import { playChime } from "../shared/elements.js";
import { settings } from "./state.js";

export const isVisible = signal(!document.hidden);
document.addEventListener("visibilitychange", () => (isVisible.value = !document.hidden));

export function requestNotifications() {
  if (window.Notification?.permission === "default") Notification.requestPermission();
}

/** @param {number} frequency */
export function playSound(frequency) {
  if (settings.sounds.peek()) playChime(frequency);
}

/**
 * Calls the agent to the desk. Lock screens show notifications, so pass no words of a visitor.
 * @param {string} title
 * @param {string} [body]
 */
export function notify(title, body, frequency = 880) {
  playSound(frequency);
  const isWatched = isVisible.peek() && document.hasFocus();
  if (isWatched || window.Notification?.permission !== "granted") return;
  try {
    const notification = new Notification(title, { body });
    notification.onclick = () => focus();
    return notification;
  } catch {
    // Phones allow notifications only from a service worker.
  }
}

import { setTimeout as sleep } from "node:timers/promises";

/** The limit of every wait. Only a failing test reaches it, so it allows for a loaded machine. */
export const TIMEOUT_MS = Number(process.env.PAGES_TIMEOUT_MS ?? 90_000);

/** Repeats `check` until it throws nothing, and returns its result. */
export async function eventually(check) {
  for (const deadline = Date.now() + TIMEOUT_MS; ; await sleep(50)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

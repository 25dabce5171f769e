// Records the calls of a page and the events of its streams, as the page itself gets them.
import assert from "node:assert/strict";
import { eventually } from "./wait.js";

/** Runs in the page. A stream in `window.streams` delivers nothing once it has `isMuted`. */
function tapFetch({ asksAsBefore }) {
  const { fetch } = window;
  window.traffic = { calls: [], events: [] };
  window.streams = {};

  window.fetch = async (url, options) => {
    const name = url.split("/").at(-1);
    const headers = new Headers(options?.headers);
    if (asksAsBefore) headers.delete("accept");
    window.traffic.calls.push(name);
    const response = await fetch(url, { ...options, headers });
    if (response.headers.get("content-type") !== "text/event-stream") return response;

    const stream = (window.streams[name] = { isMuted: false });
    const decoder = new TextDecoder();
    let rest = "";
    function transform(chunk, output) {
      const texts = (rest + decoder.decode(chunk, { stream: true })).split("\n\n");
      rest = texts.pop();
      for (const text of texts) {
        const [event, type = name] = text.match(/^(?:event: (\w+)\n)?data:.*/m) ?? [];
        if (event) window.traffic.events.push({ type, text });
      }
      if (!stream.isMuted) output.enqueue(chunk);
    }
    return new Response(response.body.pipeThrough(new TransformStream({ transform })), response);
  };
}

/** Starts to record, before a page loads. With `asksAsBefore`, it asks for streams as 0.2 did. */
export function recordTraffic(page, { asksAsBefore = false } = {}) {
  return page.addInitScript(tapFetch, { asksAsBefore });
}

/**
 * Returns the names of a frame's calls, and its events, since the last call. An event has its
 * `text` and a `type`, which for a message is the name of its stream.
 */
export function takeTraffic(frame) {
  return frame.evaluate(() => {
    const { calls, events } = window.traffic;
    return { calls: calls.splice(0), events: events.splice(0) };
  });
}

/**
 * Checks that `action` sends exactly the requests of `trips` to the nodes. Each trip lists the
 * ends of its paths. A trip is answered only once all its requests are there, so none can depend on
 * another of the same or of a later trip. Requests that match `repeated` count only once.
 */
export async function expectTrips(page, trips, action, repeated) {
  const gates = trips.map((ends) => ({ ends, ...Promise.withResolvers() }));
  const requested = [];
  const isNode = ({ hostname }) => hostname.endsWith("chat.test");
  await page.route(isNode, async (route) => {
    const { pathname } = new URL(route.request().url());
    const end = trips.flat().find((end) => pathname.endsWith(end));
    if (!repeated?.test(pathname) || !requested.includes(end)) requested.push(end ?? pathname);
    await gates.find(({ ends }) => ends.includes(end))?.promise;
    await route.continue();
  });

  async function answerTrips() {
    for (const { ends, resolve } of gates) {
      const listMissing = () => ends.filter((end) => !requested.includes(end));
      await eventually(() => assert.deepEqual(listMissing(), [], `these wait behind ${requested}`));
      resolve();
    }
  }
  await Promise.all([answerTrips(), action()]);
  await page.unrouteAll({ behavior: "ignoreErrors" });

  assert.deepEqual(requested.toSorted(), trips.flat().sort());
  return { requests: requested.length, trips: trips.length };
}

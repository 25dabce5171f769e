// The map of day and night, and each office's shifts around the present.
import { useMemo } from "preact/hooks";
import { tags } from "../../../../../../../node/helpdesk/pages/shared/elements.js";
import { drawArc, drawLand } from "../../../../../../../node/helpdesk/pages/wall/daylight.js";
import {
  HEIGHT,
  WIDTH,
  computeSunHeight,
  project,
} from "../../../../../../../node/helpdesk/pages/wall/earth.js";
import { asked } from "./ask.js";
import { formatClock, renderFace, renderIcon } from "./parts.js";
import { agents, board, nameRegion } from "./state.js";

/** @import { Trial } from "./state.js" */
/** @typedef {Api.WallboardRegion & Trial["regions"][number]} Office */

const { div, h2, li, p, section, span, strong, svg, ul } = tags;
const DAY_MS = 86_400_000;

/** Labels are HTML, so that they keep their size on a phone. @param {Api.Coordinates} place */
function placeOnMap(place) {
  const { x, y } = project(place);
  return { left: `${(100 * x) / WIDTH}%`, top: `${(100 * y) / HEIGHT}%` };
}

/** @param {Office} office @param {number} now */
function renderPin({ id, place, timeZone, phase, opensAt }, now) {
  const name = span(
    {},
    strong({}, nameRegion(id)),
    ` ${formatClock(now, timeZone)}`,
    phase === "stopped" && div({ class: "now" }, "node stopped"),
  );
  return (
    place && div({ class: `pin ${phase} ${opensAt ? "" : "open"}`, style: placeOnMap(place) }, name)
  );
}

/** @param {Office[]} offices @param {import("preact").VNode} land @param {number} now */
function renderMap(offices, land, now) {
  const { flows = [] } = board.value;
  const arcs = flows.map(({ place, regionId, chats }) => {
    const office = offices.find(({ id }) => id === regionId);
    return place && office?.place && drawArc(project(place), project(office.place), chats);
  });
  const visitor = flows.find((flow) => flow.timeZone === asked.value?.timeZone)?.place;

  return div(
    { class: "map", role: "img", "aria-label": "A map of daylight, the offices and recent chats" },
    svg({ viewBox: `0 0 ${WIDTH} ${HEIGHT}` }, land, arcs),
    offices.map((office) => renderPin(office, now)),
    visitor && span({ class: "city badge accent", style: placeOnMap(visitor) }, asked.value?.city),
  );
}

/** @param {Office} office @param {number} now @param {string} you */
function renderOffice({ id, place = {}, timeZone, opensAt, rota = [] }, now, you) {
  const shifts = rota.map(({ startsAt = "", endsAt = "" }) => [startsAt, endsAt].map(Date.parse));
  const current = shifts.find(([start, end]) => start <= now && now < end);
  const opening = opensAt ? `Opens at ${formatClock(Date.parse(opensAt), timeZone)}` : "Closed";
  const bars = shifts.map((shift) => {
    const [from, to] = shift.map((ms) => 50 + (100 * (ms - now)) / DAY_MS);
    return span({
      class: shift === current ? "current" : "",
      style: { left: `${from}%`, width: `${to - from}%` },
    });
  });

  const staff = agents.value.filter((agent) => agent.regionId === id && !agent.bot);
  const people = staff.map(({ agentId, name, onShift, presence }) => {
    const isAway = !onShift || presence === "PRESENCE_OFFLINE";
    return span(
      { class: isAway ? "person soft" : "person" },
      renderFace(name, { isAway }),
      agentId === you ? "You" : name?.split(" ")[0],
    );
  });

  return li(
    { class: "office" },
    div(
      { class: "person" },
      renderIcon(computeSunHeight(place, now) > 0 ? "sun" : "moon"),
      div(
        {},
        strong({}, nameRegion(id)),
        ` ${formatClock(now, timeZone)}`,
        p(
          { class: "small soft" },
          current ? `At work until ${formatClock(current[1], timeZone)}` : opening,
        ),
      ),
    ),
    div({ class: "shifts" }, bars),
    div({ class: "row small" }, people),
  );
}

/** @param {Trial} trial */
export function World({ regions, agentId }) {
  const now = Date.now();
  const minute = Math.floor(now / 60_000);
  const land = useMemo(() => drawLand(minute * 60_000), [minute]);
  const offices = regions.map((region) => ({
    ...region,
    ...board.value.regions?.find(({ regionId }) => regionId === region.id),
  }));

  const marks = ["12 h ago", "Now", "In 12 h"].map((text) => span({}, text));
  return section(
    { class: "world", "aria-labelledby": "world" },
    h2({ id: "world" }, "The work follows the sun"),
    p(
      { class: "soft" },
      "Each line is a chat of the last minute. The clocks are true, and two offices stretch today's shifts so that they overlap for you.",
    ),
    renderMap(offices, land, now),
    div({ class: "office", "aria-hidden": true }, div({ class: "axis small soft" }, marks)),
    ul(
      {},
      offices.map((office) => renderOffice(office, now, agentId)),
    ),
  );
}

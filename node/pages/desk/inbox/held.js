// Lists the emails that are held as spam. One click releases a mistake.
import { useSignal } from "@preact/signals";
import { h } from "preact";
import { call } from "../../shared/api.js";
import { stripDirection } from "../../shared/content.js";
import { tags } from "../../shared/elements.js";
import { parseTimestamp } from "../../shared/time.js";
import { now } from "../clock.js";
import { openDialog, openForm, renderButton } from "../controls.js";
import { renderAddress } from "../email.js";
import { attempt, me } from "../state.js";
import { formatMoment, t } from "../text.js";

const { bdi, button, div, li, p, strong, ul } = tags;

/** Deletes only the emails that were shown, so that a new one still gets its review. */
function openDiscard(/** @type {string[]} */ emailIds) {
  openForm(t("heldDiscard", { count: emailIds.length }), {
    fields: p({}, t("heldDiscardHint")),
    action: t("heldDelete"),
    submit: () => call("EmailService/DiscardHeldEmails", { agentId: me.value.agentId, emailIds }),
  });
}

/** A released email keeps its row, so that no other moves under the pointer. */
function HeldList(/** @type {Api.ListHeldEmailsResponse} */ { emails = [], olderCount }) {
  const released = useSignal(/** @type {string[]} */ ([]));
  const error = useSignal("");

  /** @param {string} emailId */
  async function release(emailId) {
    if (released.value.includes(emailId)) return;

    released.value = [...released.value, emailId];
    try {
      await call("EmailService/ReleaseHeldEmail", { agentId: me.value.agentId, emailId });
    } catch (cause) {
      released.value = released.value.filter((other) => other !== emailId);
      if (/** @type {{ reason?: string }} */ (cause).reason !== "NOT_FOUND") throw cause;
      error.value = t("heldGone");
    }
  }

  /** @param {Api.IgnoredEmail} email */
  function renderEmail({ emailId = "", fromAddress, subject, text, receivedAt }) {
    const isReleased = released.value.includes(emailId);
    const time = formatMoment(parseTimestamp(receivedAt), now.peek());
    return li(
      { key: emailId },
      div(
        { id: emailId },
        p({ class: "clipped" }, strong({}, bdi({}, stripDirection(subject)))),
        p({ class: "soft small clipped" }, renderAddress(fromAddress), " · ", time),
        p({ class: "soft excerpt", dir: "auto" }, stripDirection(text)),
      ),
      button(
        {
          type: "button",
          class: isReleased ? "quiet" : "",
          "aria-describedby": emailId,
          "aria-disabled": isReleased,
          onClick: () => attempt(() => release(emailId), error),
        },
        t(isReleased ? "heldReleased" : "heldRelease"),
      ),
    );
  }

  const ids = emails.map(({ emailId = "" }) => emailId);
  const rest = ids.filter((id) => !released.value.includes(id));
  const discard = { label: t("heldDiscard", { count: rest.length }), run: () => openDiscard(rest) };
  return [
    p({ class: "soft" }, t(emails.length ? "heldHint" : "nothingFound")),
    ul({ class: "dialog-rows held-emails" }, emails.map(renderEmail)),
    olderCount && p({ class: "soft" }, t("heldOlder", { count: olderCount })),
    error.value && p({ role: "alert", class: "now" }, error.value),
    rest.length > 0 && div({ class: "row dialog-buttons" }, renderButton(discard)),
  ];
}

export async function openHeldEmails() {
  const listed = await call("EmailService/ListHeldEmails", { agentId: me.value.agentId });
  openDialog(t("heldEmails"), h(HeldList, listed));
}

// `meridian plan` runs at the lowest priority, so a busy machine starves it. It is no quick test.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Trial } from "./harness/trial.js";

describe("meridian plan", () => {
  const trial = new Trial();

  it("plans the example week without one of its offices", () => {
    const plan = (...options) => trial.run(["plan", ...options]);

    const { stdout, stderr } = plan("--without", "region=dublin", "-o", "json");
    assert.match(stderr, /^first run: /);
    const { serviceLevel, mismatch } = JSON.parse(stdout);
    assert.equal(mismatch, undefined);
    assert.ok(serviceLevel.change < -10, stdout);
    assert.match(plan("--days", "1").stderr, /a plan needs 200 chats/);
  });
});

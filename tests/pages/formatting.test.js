import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect } from "./harness/browser.js";
import { EXAMPLES, HOSTILE } from "./harness/corpus.js";
import { Office } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const MARKDOWN = "TEXT_FORMAT_MARKDOWN";

/** The test sends a sample of the collections, to stay quick. */
const STRIDE = 16;
const CORPUS = [...EXAMPLES, ...HOSTILE].filter((_, index) => index % STRIDE === 0);
/** Messages in one chat. A stream skips entries if its page is more than 200 behind. */
const CHAT_SIZE = 160;

/** The only elements that a text may cause. */
const TAGS = ["a", "blockquote", "code", "em", "li", "ol", "pre", "s", "strong", "ul"];

const findPreview = ({ page }) => page.getByRole("group", { name: "Will be sent like this" });

/** Lists the texts of a page's messages, with their elements, attributes and addresses. */
function readTexts(target) {
  return target.evaluate(async () => {
    for (const more of document.querySelectorAll("[role=log] .unfold[aria-expanded=false]"))
      more.click();
    await new Promise((resolve) => setTimeout(resolve));

    return [...document.querySelectorAll("[role=log] .bubble")].map((bubble) => {
      const elements = [...bubble.querySelectorAll(".text *")];
      const links = [...bubble.querySelectorAll("a")];
      const numbers = [...bubble.querySelectorAll("ol > li")].map(({ value }) => value);
      return {
        words: [bubble.textContent, ...numbers, ...links.map(({ title }) => title)].join(" "),
        tags: elements.map(({ localName }) => localName),
        attributes: elements.flatMap((element) => element.getAttributeNames()),
        schemes: links.map(({ protocol }) => protocol),
      };
    });
  });
}

/** Lists the words of a message that its reader does not get. */
function listLostWords(typed, shown) {
  // An address shows as the browser reads it. A code block omits its language, and a card its number.
  const prose = typed.replace(/(https?:\/\/|www\.)\S*|```ruby$|(\d[ -]?){13,}/gim, " ");
  const words = prose.match(/[\p{L}\p{N}]+/gu) ?? [];
  return words.filter((word) => !shown.includes(word.replace(/^0+(?=\d+$)/, "")));
}

/** Waits until a page shows all these messages, and checks that they are whole and harmless. */
async function expectHarmless(target, typed) {
  const shown = await eventually(async () => {
    const texts = (await readTexts(target)).slice(1);
    assert.equal(texts.length, typed.length);
    return texts;
  });

  const faults = shown.flatMap(({ words, tags, attributes, schemes }, index) => {
    const found = [
      ...listLostWords(typed[index], words),
      ...tags.filter((tag) => !TAGS.includes(tag)),
      ...attributes.filter((name) => !/^(href|title|target|rel|dir|value)$/.test(name)),
      ...schemes.filter((scheme) => !/^(https?|mailto|tel):$/.test(scheme)),
    ];
    return found.length ? [{ typed: typed[index], words, found }] : [];
  });
  assert.deepEqual(faults, []);
}

test.describe("formatted messages", () => {
  const office = new Office({ flags: () => ["--messages-per-second=1000"] });

  async function startChat(queueId, options) {
    const [agent] = await office.hire(queueId, ["Bruno"]);
    const desk = await office.startWork(agent, options);
    const visitor = await office.visit();
    await visitor.say("Hello");
    await desk.accept("Hello");
    return { desk, visitor };
  }

  test("carries an agent's formatting to the visitor, but not a visitor's", async () => {
    const { desk, visitor } = await startChat("main");
    await desk.sayFormatted(
      "I **refunded** it.\n- Your bank shows `RF-4471`.\n- See [billing](https://shop.test/b).\n\n" +
        "3. Keep snake_case_names, 2*3*4 and C:\\Users\\_me\\*.",
    );
    await visitor.waitForText("RF-4471");
    await visitor.say("**Thanks** [my bank](https://evil.test/x)");

    for (const log of [visitor.frame.getByRole("log"), desk.page.getByRole("log")]) {
      await log.getByRole("link", { name: "https://evil.test/x", exact: true }).waitFor();
      await log.getByText("**Thanks** [my bank](").waitFor();
      assert.equal(await log.locator(".text strong").textContent(), "refunded");
      assert.equal(await log.locator(".text code").textContent(), "RF-4471");
      assert.deepEqual(await log.locator(".text li").allTextContents(), [
        "Your bank shows RF-4471.",
        "See billing.",
        "Keep snake_case_names, 2*3*4 and C:\\Users\\_me\\*.",
      ]);
      assert.equal(await log.locator(".text ol li").getAttribute("value"), "3");
      const link = log.getByRole("link", { name: "billing", exact: true });
      assert.equal(await link.getAttribute("href"), "https://shop.test/b");
    }
    await inspect(visitor.frame, "widget-formatted");
    await inspect(desk.page, "desk-formatted", "#thread");
  });

  test("sends signs as typed, unless the agent has seen their formatting", GATE, async () => {
    await office.cluster.apply({ saved_replies: [{ id: "sum", text: "- 5.00 **off**" }] });
    const { desk, visitor } = await startChat("typed");
    const newest = visitor.frame.locator("[role=log] .bubble .text").last();
    async function insertReply() {
      await desk.click("Saved replies");
      await desk.page.getByRole("option", { name: "sum" }).click();
    }

    await test.step("a saved reply waits for its preview, also after a reload", async () => {
      const request = new Promise((hold) => desk.page.route(/PreviewMarkdown/, hold, { times: 1 }));
      await insertReply();
      const held = await request;
      await desk.field.press("Enter");
      await expect(desk.field).toHaveValue("- 5.00 **off**");
      await held.continue();
      await expect(findPreview(desk)).toHaveText("5.00 off");
      await inspect(desk.page, "desk-format-preview", ".composer");

      await desk.page.reload();
      await desk.page.locator(".composer .send").click();
      await expect(newest.locator("li strong")).toHaveText("off");
    });

    await test.step("the next messages are plain again", async () => {
      for (const text of ["- 10.00 voucher", "**61*0301234567**20#", "> 5 kg", "Dial *100* _x_"]) {
        await desk.say(text);
        await expect(newest).toHaveText(text);
      }
    });

    await test.step("the agent can decline the formatting", async () => {
      await insertReply();
      await desk.click("Keep as typed");
      await desk.press("Enter");
      await expect(newest).toHaveText("- 5.00 **off**");
    });

    await test.step("the author of a saved reply sees it too", async () => {
      const sam = await office.signIn("sam", { role: "supervisor" });
      await sam.click("Answers");
      await sam.click("sum");
      await sam.page.getByRole("textbox", { name: "Text" }).fill("`- 5.00` **off**");
      await expect(findPreview(sam)).toHaveText("- 5.00 off");
      await inspect(sam.page, "answers-format-preview", "dialog");
    });
  });

  test("writes the signs by buttons and keys", GATE, async () => {
    const { desk, visitor } = await startChat("buttons");
    const rows = [
      { text: "so sorry now", from: 3, to: 9, keys: ["Control+b"], right: "so **sorry** now" },
      { text: "so sorry", from: 5, to: 5, keys: ["Control+i"], right: "so _sorry_" },
      { text: "so sorry", from: 3, to: 8, keys: ["Control+b", "Control+b"], right: "so sorry" },
      { text: "so sorry", from: 3, to: 8, keys: ["Control+b", "Control+z"], right: "so sorry" },
      { text: "- a\n\nb", from: 0, to: 6, keys: ["Control+b"], right: "- **a**\n\n**b**" },
      { text: "a\nb\nc", from: 0, to: 4, button: "Bulleted list", right: "- a\n- b\nc" },
      { text: "- a\n- b", from: 0, to: 7, button: "Bulleted list", right: "a\nb" },
      { text: "a\nb", from: 0, to: 3, button: "Code", right: "```\na\nb\n```" },
      { text: "see it", from: 4, to: 6, button: "Insert a link", right: "see [it](https://)" },
    ];
    for (const { text, from, to, keys = [], button, right } of rows) {
      await desk.field.fill(text);
      await desk.field.evaluate((field, range) => field.setSelectionRange(...range), [from, to]);
      await (button ? desk.click(button) : desk.press(...keys));
      assert.equal(await desk.field.inputValue(), right);
    }

    // The address of the last row is selected, so typing or pasting replaces it.
    await desk.page.keyboard.type("https://shop.test/it");
    await findPreview(desk).getByRole("link").waitFor();
    await desk.press("Enter");
    const link = visitor.frame.getByRole("link", { name: "it", exact: true });
    assert.equal(await link.getAttribute("href"), "https://shop.test/it");
  });

  for (const author of ["agent", "bot", "visitor"]) {
    test(`shows hostile texts from the ${author} whole and harmless`, GATE, async () => {
      const [agentId] = await office.hire(`hostile-${author}`, ["Bruno"], {
        agent: { capacity: 20, ...(author === "bot" && { bot: true }) },
      });
      const agent = await ScriptedAgent.signOn(office.cluster, agentId);

      const surprises = [];
      function prepare(page) {
        page.on("dialog", (dialog) => surprises.push(dialog.message()));
        page.on("request", (request) => {
          const { origin, pathname } = new URL(request.url());
          const isOwn =
            origin === office.cluster.origin && /^\/(assets|desk|embed|widget)/.test(pathname);
          if (!isOwn && origin !== office.website.origin) surprises.push(request.url());
        });
      }
      const desk = await office.signIn(`sara-${author}`, { role: "supervisor", prepare });

      for (let first = 0; first < CORPUS.length; first += CHAT_SIZE) {
        const visitor = await office.visit({ prepare });
        await visitor.say(`Hello ${first}`);
        const { chatId } = await agent.accept();
        await desk.openAddress(`inbox?chat=${chatId}`);
        await desk.waitForThread([`Hello ${first}`]);

        const typed = CORPUS.slice(first, first + CHAT_SIZE);
        const sender = {
          senderId: randomUUID(),
          ...(author === "visitor" && { staff: undefined }),
        };
        for (let index = 0; index < typed.length; index += 20) {
          const messages = typed
            .slice(index, index + 20)
            .map((text) => ({ text, format: MARKDOWN }));
          await agent.converse("SendMessages", { ...sender, firstSequence: index + 1, messages });
        }
        await expectHarmless(visitor.frame, typed);
        await expectHarmless(desk.page, typed);
        await visitor.page.close();
      }
      assert.deepEqual(surprises, []);
      console.log(`${CORPUS.length} texts`);
    });
  }
});

// Tests what the nodes serve to websites and pages, apart from the pages' own behaviour.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { request } from "node:https";
import { buffer } from "node:stream/consumers";
import { connect } from "node:tls";
import { openPage } from "./harness/browser.js";
import { Forwarder } from "./harness/forwarder.js";
import { Office } from "./harness/office.js";
import { GATE, onTestEnd, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const SVG = '<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"><script/></svg>';
const IMAGE = `data:image/svg+xml;base64,${btoa(SVG)}`;

test.describe("a node's web server", () => {
  const office = new Office({ flags: () => ["--attachments=files"] });

  /** Sends a request as an operator. Returns the whole response. */
  async function send(path, { body, ...options } = {}) {
    const [ca, cert, key] = ["ca.pem", "admin.pem", "admin.key"].map((name) =>
      office.cluster.readCertificateFile(name),
    );
    const url = `https://127.0.0.1:${office.cluster.nodes[0].port}${path}`;
    const method = body ? "POST" : "GET";
    const sent = request(url, { method, ca, cert, key, agent: false, ...options }).end(body);
    const [response] = await once(sent, "response");
    const { statusCode, headers } = response;
    return { statusCode, headers, text: String(await buffer(response)) };
  }

  function configure(queueId, widget, { agent, ...rest } = {}) {
    const shop = { id: "shop", origins: [office.website.origin], queues: [queueId], ...widget };
    return office.hire(queueId, ["Bruno"], { workspace: { widgets: [shop] }, agent, ...rest });
  }

  /** Returns the first message of a stream. */
  async function readFirst(method, request) {
    const { text } = await send(`/livechat.v1.${method}`, {
      headers: { "content-type": "application/json", "meridian-poll": "1" },
      body: JSON.stringify(request),
    });
    return JSON.parse(text.match(/^data: (.*)$/m)[1]);
  }

  async function readLauncher(widget, origin) {
    const { text } = await send(`/embed/${widget}/launcher`, { headers: { origin } });
    return (await import(`data:text/javascript,${encodeURIComponent(text)}`)).default;
  }

  test("rejects branding and origins that cannot work, and names the cure", GATE, async () => {
    for (const [widget, error] of [
      [{ color: "teal" }, /color: 'teal' is not a colour; give "#rrggbb"/],
      [{ color: "#12345" }, /color: '#12345' is not a colour/],
      [{ logo: "http://shop.example/a.png" }, /logo: is not an https: or data: URL/],
      [{ logo: `data:image/png;base64,${btoa(SVG)}` }, /logo: does not hold the type/],
      [{ greetings: [{ language: "not a tag", text: "Hi" }] }, /greetings\[0\].language/],
      [{ origins: ["https://*.com"] }, /origins\[0\].*other people's websites/],
      [{ origins: ["http://www.shop.test"] }, /origins\[0\].*plain HTTP.*serve the website with/],
    ]) {
      await assert.rejects(configure("invalid", widget), error);
    }
    const unquoted = "workspace:\n  name: A\n  widgets:\n    - color: #0a6174\n";
    await assert.rejects(office.cluster.apply(unquoted), /color: is empty.*in quotes/);
    const agent = { picture: "bruno.png" };
    await assert.rejects(configure("invalid", {}, { agent }), /agents\[0\].picture: is not/);
  });

  test("tells a website its button, or why it has none", async () => {
    const texts = [{ language: "pt-br", key: "chat", text: "Fale </script>" }];
    await configure("launcher", { color: "#F0a", texts, origins: ["https://*.shop.example"] });

    assert.deepEqual(await readLauncher("shop", "https://pay.shop.example"), {
      color: "#ff00aa",
      ink: "#000000",
      texts: [{ ...texts[0], language: "pt-BR" }],
    });
    for (const [widget, origin, reason] of [
      ["shop", "https://shop.example", /does not allow https:\/\/shop.example; add it/],
      ["shop", "http://www.shop.example", /plain HTTP/],
      ["shoe", "https://pay.shop.example", /no widget named 'shoe'/],
    ]) {
      assert.match((await readLauncher(widget, origin)).message, reason);
    }
  });

  test("does not ask a browser for a certificate, which would make it reconnect", async () => {
    let connections = 0;
    const network = await Forwarder.start(() => {
      connections++;
      return office.cluster.nodes[0].port;
    });
    onTestEnd(() => network.stop());
    const page = await openPage(office.browser);
    await page.goto(office.website.serve("<title>Shop</title>"));

    const options = { mode: "no-cors", credentials: "include" };
    const request = [`https://chat.test:${network.port}/widget.js`, options];
    await page.evaluate(async (request) => (await fetch(...request)).text(), request);

    assert.equal(connections, 1);
  });

  test("lets exactly those websites frame the widget that get its button", async () => {
    const { port } = new URL(office.website.origin);
    await configure("patterns", { origins: [`https://*.shop.test:${port}`] });
    const expectedErrors = /frame-ancestors|does not allow/;
    const page = await openPage(office.browser, { expectedErrors });
    const embed = `${office.cluster.origin}/embed/shop`;
    const address = office.website.publish({ head: `<iframe src="${embed}"></iframe>` });

    for (const [host, isAllowed] of [
      ["www.shop.test", true],
      ["pay.eu.shop.test", true],
      ["shop.test", false],
      ["evilshop.test", false],
    ]) {
      await page.goto(address.replace("shop.test", host));
      const launcher = await page.evaluate(
        async (url) => (await import(url)).default,
        `${embed}/launcher`,
      );
      assert.equal(page.frames()[1].url() === embed, isAllowed, host);
      assert.equal(!launcher.message, isAllowed, host);
    }
  });

  test("serves logos and pictures as images, and never as documents", async () => {
    const [agentId] = await configure("images", { logo: IMAGE }, { agent: { picture: IMAGE } });
    const desk = await office.startWork(agentId);
    const visitor = await office.addChat("Hello");
    await desk.accept("Hello");
    await desk.say("Hi");
    await visitor.waitForThread(["Hello", "Hi"]);

    const { entries } = await visitor.call("ConversationService/ListMessages");
    const { pictureUrl } = entries.at(-1).author;
    const chat = await readFirst("VisitorService/WatchChat", { chatId: visitor.chatId });
    assert.equal(chat.agentPictureUrl, pictureUrl);
    assert.ok(!pictureUrl.includes(agentId), "a visitor gets no ids of the staff");
    const { text } = await send("/embed/shop/api/livechat.v1.PageService/GetWidget", {
      headers: { "content-type": "application/json" },
      body: "{}",
    });

    for (const url of [JSON.parse(text).logo, pictureUrl]) {
      const { headers } = await send(url);
      assert.equal(headers["content-disposition"], "attachment");
      assert.match(headers["content-security-policy"], /^default-src 'none'.*sandbox$/);
      assert.equal(await measureImage(desk.page, url), 7);
    }
    assert.equal((await send("/images/unknown")).statusCode, 404);
  });

  test("allows images of other servers only if the configuration has some", GATE, async () => {
    const logo = "https://cdn.test/logo.svg";
    const page = await openPage(office.browser, { expectedErrors: /img-src/ });
    await page.route(logo, (route) => route.fulfill({ contentType: "image/svg+xml", body: SVG }));

    for (const [widget, width] of [
      [{}, 0],
      [{ logo }, 7],
    ]) {
      await configure("images", widget);
      await page.goto(`${office.cluster.origin}/embed/shop`);
      assert.equal(await measureImage(page, logo), width);
    }
  });

  test("accepts a phone's media, and names the reason and limit of a refusal", GATE, async () => {
    await configure("files");
    const { chatId } = await office.addChat("Hello");
    async function upload(name, body, headers) {
      const path = `/attachments?chat_id=${chatId}&name=${name}`;
      return JSON.parse((await send(path, { body, headers })).text);
    }
    const readReason = ({ details }) => details.find(({ debug }) => debug.reason).debug;

    for (const [name, brand, mediaType] of [
      ["IMG_1.HEIC", "heic", "image/heic"],
      ["photo.heif", "mif1", "image/heif"],
      ["photo.avif", "avif", "image/avif"],
      ["IMG_2.MOV", "qt  ", "video/quicktime"],
      ["clip.mp4", "isom", "video/mp4"],
      ["voice.m4a", "M4A ", "audio/mp4"],
    ]) {
      const { attachment } = await upload(name, `\0\0\0\x10ftyp${brand}\0\0\0\0`);
      assert.equal(attachment.mediaType, mediaType);
    }
    assert.equal((await upload("a.png", SVG)).attachment.mediaType, "application/octet-stream");

    const large = readReason(await upload("IMG_3.MOV", "start", { "content-length": 21_000_000 }));
    assert.deepEqual([large.reason, large.metadata.limit], ["FILE_TOO_LARGE", "20000000"]);
    const vector = readReason(await upload("a.svg", SVG));
    assert.equal(vector.reason, "FILE_TYPE_NOT_ALLOWED");
    assert.match(vector.metadata.types, /\.png .*\.heif/);
  });

  test("keeps one session through an agent's polls", async () => {
    const [agentId] = await configure("polls");
    let ticket = "1";
    const events = [];
    async function pollFor(name) {
      while (!events.some((event) => event[name])) {
        const { headers, text } = await send("/livechat.v1.AgentService/Subscribe", {
          headers: { "content-type": "application/json", "meridian-poll": ticket },
          body: JSON.stringify({ agentId }),
        });
        assert.doesNotMatch(text, /^event: /m);
        ticket = headers["meridian-poll"];
        for (const [, data] of text.matchAll(/^data: (.*)$/gm)) events.push(JSON.parse(data));
      }
      return events.find((event) => event[name])[name];
    }

    const { epoch } = await pollFor("welcome");
    const message = { requestId: randomUUID(), setPresence: { presence: "PRESENCE_AVAILABLE" } };
    await office.cluster.call("AgentService/PerformAction", { agentId, epoch, message });
    const { chatId } = await office.addChat("Between two polls");

    assert.equal((await pollFor("offer")).chat.chatId, chatId);
    assert.equal(events.filter((event) => event.welcome).length, 1);
  });

  test("counts a visitor without a region on the wallboard", GATE, async () => {
    await configure("rings");
    const { chatId } = await office.addChat("Hello", { timeZone: "Europe/Madrid" });

    await eventually(async () => {
      const { regions } = await readFirst("PageService/WatchWallboard", {});
      assert.equal(regions[0].waiting, 1);
    });
    const { chat } = await office.cluster.call("SupervisorService/GetChat", { chatId });
    assert.equal(chat.regionId, undefined, "routing is unchanged");
  });

  test("accepts TLS 1.2 from clients, but not from peers", async () => {
    const [{ port, member }] = office.cluster.nodes;
    const ca = office.cluster.readCertificateFile("ca.pem");
    async function shakeHands(port) {
      const socket = connect({ host: "127.0.0.1", port, ca, maxVersion: "TLSv1.2" });
      await once(socket, "secureConnect");
      socket.destroy();
    }

    await shakeHands(port);
    await assert.rejects(shakeHands(Number(member.split(":").at(-1))), /protocol version/);
  });
});

/** Returns the width of an image in a page; 0 = it does not load. */
function measureImage(page, url) {
  return page.evaluate(async (src) => {
    const image = Object.assign(new Image(), { src });
    await image.decode().catch(() => {});
    return image.naturalWidth;
  }, url);
}

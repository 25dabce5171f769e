// The part of a browser that the pages' client code needs: timers, cookies, and one HTTP/2
// connection to each node, from an address of its own.
import { connect } from "node:http2";
import { createSecureContext } from "node:tls";
import { createClient } from "../harness/modules.js";

/** Node cancels a stream that is destroyed with an error of this name. */
const ABORT_ERROR = Object.assign(new Error("aborted"), { name: "AbortError" });

/** Destroys a session or a stream. Node may corrupt its heap if that happens while it reads them. */
const destroySoon = (target, error) => setImmediate(() => target.destroy(error));

/** An `AbortSignal`. Node's own is so costly that this process would lag before the nodes do. */
class LightSignal {
  aborted = false;
  listeners = new Set();

  static timeout(ms) {
    const controller = new LightController();
    setTimeout(() => controller.abort(), ms);
    return controller.signal;
  }

  addEventListener(_type, listener, { signal } = {}) {
    this.listeners.add(listener);
    signal?.addEventListener("abort", () => this.listeners.delete(listener));
  }

  throwIfAborted() {
    if (this.aborted) throw "aborted";
  }
}

class LightController {
  signal = new LightSignal();

  abort() {
    if (this.signal.aborted) return;
    this.signal.aborted = true;
    for (const listener of this.signal.listeners) listener();
  }
}

/** Returns the parts of a `Response` that the pages use. Web streams would cost too much CPU. */
function wrapResponse(stream, headers) {
  const status = headers[":status"];
  const chunks = stream.iterator({ destroyOnReturn: false });
  const reader = { read: () => chunks.next() };

  async function json() {
    let text = "";
    for await (const chunk of chunks) text += chunk;
    return JSON.parse(text);
  }

  // A page never reads an empty response, which would keep its stream open.
  if (status === 204) stream.resume();
  return {
    status,
    ok: status < 300,
    headers: { get: (name) => headers[name] ?? null },
    body: { pipeThrough: () => ({ getReader: () => reader }) },
    json,
  };
}

/** Opens the tabs of one cluster, and counts their requests. */
export class Browsers {
  counts = { probes: 0, polls: 0, streams: 0, calls: 0 };
  #opened = 0;

  constructor(cluster) {
    this.nodes = new Map(cluster.nodes.map((node) => [node.origin, node]));
    this.secureContext = createSecureContext({ ca: cluster.readCertificateFile("ca.pem") });
  }

  /** Opens a page at the next node that runs. */
  open(path) {
    const number = this.#opened++;
    const running = [...this.nodes.values()].filter(({ port }) => port);
    const { origin } = running[number % running.length];
    const address = `127.1.${Math.floor(number / 250) % 250}.${1 + (number % 250)}`;
    return new Tab(this, { origin, path, address });
  }

  count(url, headers) {
    if (url.pathname.endsWith("/node")) this.counts.probes++;
    else if (headers["meridian-poll"]) this.counts.polls++;
    else if (headers.accept?.includes("event-stream")) this.counts.streams++;
    else this.counts.calls++;
  }
}

class Tab {
  isClosed = false;
  #browsers;
  #origin;
  #address;
  #sessions = new Map();
  #cookies = new Map();
  #intervals = [];

  constructor(browsers, { origin, path, address }) {
    this.#browsers = browsers;
    this.#origin = origin;
    this.#address = address;

    const overrides = {
      fetch: (url, options) => this.#fetch(new URL(url, origin), options),
      setTimeout: (action, ms) => this.setTimeout(action, ms),
      setInterval: (action, ms) => this.#intervals.push(setInterval(action, ms)),
      addEventListener() {},
      AbortController: LightController,
      AbortSignal: LightSignal,
      TextDecoderStream: class {},
    };
    const nodes = [...browsers.nodes.keys()];
    this.client = createClient({ url: origin + path, nodes, overrides });
  }

  setTimeout(action, ms) {
    return setTimeout(() => this.isClosed || action(), ms);
  }

  close() {
    this.isClosed = true;
    this.#intervals.forEach(clearInterval);
    for (const session of this.#sessions.values()) destroySoon(session);
  }

  #connect({ origin }) {
    const known = this.#sessions.get(origin);
    if (known && !known.closed && !known.destroyed) return known;

    const { nodes, secureContext } = this.#browsers;
    const options = { secureContext, localAddress: this.#address };
    const session = connect(`https://127.0.0.1:${nodes.get(origin).port}`, options);
    // The requests of the connection report its error.
    session.on("error", () => {});
    this.#sessions.set(origin, session);
    return session;
  }

  #fetch(url, { method = "GET", headers: given = {}, body, signal } = {}) {
    return new Promise((resolve, reject) => {
      if (this.isClosed) return;
      signal?.throwIfAborted();

      const headers = {
        ":method": method,
        ":authority": url.host,
        ":path": url.pathname + url.search,
        origin: this.#origin,
        "sec-fetch-site": url.origin === this.#origin ? "same-origin" : "same-site",
        cookie: this.#cookies.get(url.origin),
        ...(body && { "content-type": "text/plain" }),
        ...(given instanceof Headers ? Object.fromEntries(given) : given),
      };
      this.#browsers.count(url, headers);

      // A real attempt would cost this process much, and the dead node nothing.
      if (!this.#browsers.nodes.get(url.origin).port) return setTimeout(reject, 1, "refused");

      const stream = this.#connect(url).request(headers, { endStream: !body });
      signal?.addEventListener("abort", () => {
        reject("aborted");
        destroySoon(stream, ABORT_ERROR);
      });
      stream.setEncoding("utf8");
      stream.on("error", reject);
      stream.on("close", () => reject("the connection has closed"));
      stream.on("response", (answer) => {
        const [cookie] = answer["set-cookie"] ?? [];
        if (cookie) this.#cookies.set(url.origin, cookie.split(";")[0]);
        resolve(wrapResponse(stream, answer));
      });
      if (body) stream.end(body);
    });
  }
}

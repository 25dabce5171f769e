import { once } from "node:events";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

/** A TCP load balancer that injects faults. A browser's offline mode leaves streams running. */
export class Forwarder {
  /** The delay in each direction. Set it before the first connection, or data may be reordered. */
  delayMs = 0;
  /** The bytes that have passed, in both directions. */
  bytes = 0;
  /** The connections so far, and those of them that the target has not closed. */
  connections = { opened: 0, open: 0 };
  #sockets = new Set();
  #mode = "open";
  #server = createServer({ noDelay: true }, (client) => this.#forward(client));

  /** `pickPort` returns the target of each new connection. */
  static async start(pickPort) {
    const forwarder = new Forwarder();
    await once(forwarder.#server.listen(0, "127.0.0.1"), "listening");
    return Object.assign(forwarder, { pickPort, port: forwarder.#server.address().port });
  }

  /** Holds back all data without closing a connection. */
  freeze() {
    this.#mode = "frozen";
    for (const socket of this.#sockets) socket.pause();
  }

  /** Closes all connections. */
  cut() {
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Closes all connections and rejects new ones. */
  refuse() {
    this.#mode = "refusing";
    this.cut();
  }

  restore() {
    this.#mode = "open";
    for (const socket of this.#sockets) socket.resume();
  }

  stop() {
    this.refuse();
    this.#server.close();
  }

  #forward(client) {
    const port = this.pickPort();
    if (this.#mode === "refusing" || !port) return client.destroy();
    const node = connect({ port, host: "127.0.0.1", noDelay: true });
    this.connections.opened++;
    this.connections.open++;
    node.on("close", () => this.connections.open--);
    // A client sends nothing until the round trip of its TCP handshake has ended.
    const opened = this.delayMs ? sleep(2 * this.delayMs) : Promise.resolve();
    this.#relay(client, node, opened);
    this.#relay(node, client, opened);
  }

  #relay(from, to, opened) {
    this.#sockets.add(from);
    from.on("data", (data) => opened.then(() => this.#delay(() => to.write(data))));
    from.on("data", (data) => (this.bytes += data.length));
    from.on("error", () => to.destroy());
    from.on("close", () => {
      this.#sockets.delete(from);
      opened.then(() => this.#delay(() => to.end()));
    });
    if (this.#mode === "frozen") from.pause();
  }

  #delay(action) {
    if (this.delayMs) setTimeout(action, this.delayMs);
    else action();
  }
}

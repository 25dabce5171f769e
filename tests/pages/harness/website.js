import { once } from "node:events";
import { createServer } from "node:https";

/**
 * Serves a shop on another site than the nodes. `publish` adds a page and returns its address.
 * The page embeds the widget with the given `data-` attributes, in one tag for each of `origins`.
 */
export async function startWebsite(cluster) {
  const pages = new Map();
  const [cert, key] = ["pem", "key"].map((type) => cluster.readCertificateFile(`node-1.${type}`));
  const server = createServer({ cert, key }, (request, response) => {
    const { html, headers } = pages.get(request.url.split("?")[0]) ?? {};
    response.writeHead(html ? 200 : 204, {
      "content-type": "text/html; charset=utf-8",
      ...headers,
    });
    response.end(html);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const origin = `https://shop.test:${server.address().port}`;

  function publish({ data, query = "", head = "", headers, host = "shop.test", origins } = {}) {
    const attributes = Object.entries({ widget: "shop", ...data }).flatMap(([name, value]) =>
      value ? `data-${name}="${value}"` : [],
    );
    const tags = (origins ?? (cluster.nodeUrls ? cluster.nodeOrigins : [cluster.origin])).map(
      (node) => `<script async src="${node}/widget.js${query}" ${attributes.join(" ")}></script>`,
    );
    const html = `<!doctype html><html lang="en"><title>Shop</title>
      <meta name="viewport" content="width=device-width">${head}<main><h1>Shop</h1></main>
      ${tags.join("")}`;
    return serve(html, headers).replace("shop.test", host);
  }

  /** Adds a file with any content, and returns its address. */
  function serve(html, headers, path = `/page-${pages.size}`) {
    pages.set(path, { html, headers });
    return origin + path;
  }

  function stop() {
    server.close();
    server.closeAllConnections();
  }

  return { origin, publish, serve, stop };
}

/**
 * Stops the loader's timeouts, so that a busy machine does not make it try other nodes. The
 * website's `passTime(ms)` runs those that are due by then.
 */
export function holdTimeouts(page) {
  return page.addInitScript(() => {
    if (window !== top) return;
    const held = new Set();
    let now = 0;
    window.setTimeout = (run, ms, value) => void held.add({ run, due: now + ms, value });
    window.passTime = (ms) => {
      now += ms;
      for (const timer of held) if (timer.due <= now && held.delete(timer)) timer.run(timer.value);
    };
  });
}

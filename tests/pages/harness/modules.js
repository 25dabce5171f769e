// Runs the pages' sources apart from their bundles, which export nothing that a test could call.
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";
import * as signals from "@preact/signals-core";
import { buildSync } from "esbuild";

/** The nodes take the same variable, so it can point both at the pages of another checkout. */
const PAGES = join(
  process.env.MERIDIAN_PAGES_DIR ??
    fileURLToPath(new URL("../../../node/helpdesk/bundle", import.meta.url)),
  "../pages",
);

/** The client's code as a function of a page's globals. */
let instantiateClient;

function bundleSource(contents, options) {
  const stdin = { contents, resolveDir: PAGES };
  const common = { bundle: true, write: false, define: { "import.meta.url": '""' } };
  return buildSync({ stdin, ...common, ...options }).outputFiles[0].text;
}

/**
 * Runs a second instance of modules, such as "./desk/clock.js", in a page or a frame. Returns the
 * handle of an object with all their exports.
 */
export function loadModules(target, ...names) {
  const imports = names.map((name, index) => `import * as m${index} from "${name}";`);
  const exports = names.map((_, index) => `...m${index}`);
  const code = bundleSource(`${imports.join("")} loaded = { ${exports} };`, { format: "esm" });
  return target.evaluateHandle(`(async () => { let loaded; ${code}; return loaded; })()`);
}

/**
 * Returns the modules `api`, `conversation` and `session` of one simulated page, outside a browser.
 * The page has the address `url`, and may use the origins `nodes`. `overrides` replace further
 * globals, such as `fetch` and the timers, and must have the same names for all pages of a process.
 */
export function createClient({ url, nodes, overrides }) {
  const document = { documentElement: { dataset: { nodes: nodes.join(" "), public: "" } } };
  const module = {};
  const globals = {
    module,
    require: () => signals,
    location: new URL(url),
    document,
    ...overrides,
  };

  if (!instantiateClient) {
    const names = ["api", "conversation", "session"];
    const source = names.map((name) => `export * as ${name} from "./shared/${name}.js";`);
    const code = bundleSource(source.join(""), { format: "cjs", external: ["@preact/signals"] });
    instantiateClient = compileFunction(`"use strict"; ${code}`, Object.keys(globals));
  }
  instantiateClient(...Object.values(globals));
  return module.exports;
}

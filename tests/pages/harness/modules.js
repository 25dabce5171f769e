// Runs the pages' own modules outside a browser. Each simulated page needs its own instance of
// them, with its own `fetch` and timers, which Node's module loader cannot give it. So each module
// is compiled once into a function that takes the page's globals.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";
import * as signals from "../../../node/helpdesk/pages/vendor/signals-core.mjs";

/** The nodes take the same variable, so it can point both at the pages of another commit. */
const PAGES =
  process.env.MERIDIAN_PAGES_DIR ??
  fileURLToPath(new URL("../../../node/helpdesk/pages", import.meta.url));
const EXPORT = /^export ((?:async )?(?:const|let|function|class) (\w+))/gm;
const IMPORT = /^import \{([^}]*)\} from (".*");/gm;
const compiled = new Map();

/** Adds the names of an import to `imports`. They follow the changes of their module. */
async function bindImports(imports, names, loading) {
  const module = await loading;
  for (const name of names.match(/\w+/g))
    Object.defineProperty(imports, name, { get: () => module[name] });
}

function compileModule(name, globalNames) {
  const filename = join(PAGES, "shared", name);
  const source = readFileSync(filename, "utf8");
  const getters = [...source.matchAll(EXPORT)].map(([, , id]) => `get ${id}() { return ${id}; }`);
  const body = source
    .replace(EXPORT, "$1")
    .replace(IMPORT, "await bindImports(imports, '$1', importModule($2));")
    .replaceAll("await import(", "await importModule(")
    .replaceAll("import.meta.url", '""');

  const main = `async () => { "use strict"; ${body}\nreturn { ${getters} }; }`;
  const code = `const imports = Object.create(null); with (imports) return (${main})();`;
  return compileFunction(code, ["bindImports", "importModule", ...globalNames], { filename });
}

/**
 * Returns the `import` of one page, for the modules of `shared`, such as "./api.js". The page has
 * the address `url`, and may use the origins `nodes`. `overrides` replace further globals, and must
 * have the same names for all pages of a process.
 */
export function createImporter({ url, nodes, overrides }) {
  const document = { documentElement: { dataset: { nodes: nodes.join(" "), public: "" } } };
  const globals = { location: new URL(url), document, ...overrides };
  const instances = new Map([["@preact/signals", signals]]);

  return function importModule(name) {
    if (!instances.has(name)) {
      if (!compiled.has(name)) compiled.set(name, compileModule(name, Object.keys(globals)));
      const instantiate = compiled.get(name);
      instances.set(name, instantiate(bindImports, importModule, ...Object.values(globals)));
    }
    return instances.get(name);
  };
}

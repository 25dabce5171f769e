// Bundles the pages into the folders that the programs embed. With `--check`, it changes nothing,
// and fails unless those folders hold exactly its results.
//
// The results are committed, so that cargo needs no Node.js. Their names hold no hash, because the
// node puts the version of all files into their path.
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { parseArgs } from "node:util";
import { build, transform } from "esbuild";

/** @import { BuildOptions, Metafile, Plugin } from "esbuild" */
/** @typedef {[name: string, content: string | Uint8Array]} BundleFile */

const ROOT = join(import.meta.dirname, "../../..");
const PAGES = join(ROOT, "node/helpdesk/pages");
const TRIAL_PAGE = join(ROOT, "cli/src/commands/testing/trial/regions/page");

/** The widget's oldest browser. @type {string} */
const OLDEST_BROWSER = JSON.parse(
  readFileSync(join(ROOT, "package.json"), "utf8"),
).browserslist.replace("_saf ", "");

const MINIFIED = /** @type {const} */ ({ minify: true, charset: "utf8" });

/** The loader and the form import nothing, and iOS 12 must be able to parse them. */
const PLAIN_SCRIPT = { bundle: false, format: undefined, target: "es2019" };

/** Gives a script the text of each style sheet that it imports. @type {Plugin} */
const stylesAsText = {
  name: "styles-as-text",
  setup({ onLoad }) {
    onLoad({ filter: /\.css$/ }, async ({ path }) => {
      const { code } = await transform(readFileSync(path), { ...MINIFIED, loader: "css" });
      return { contents: code, loader: "text" };
    });
  },
};

/** @param {string} name */
const readSource = (name) => readFileSync(join(PAGES, name), "utf8");

/**
 * Runs esbuild. All paths are relative to `folder`, and the results mirror their sources.
 * @param {string[]} entryPoints
 * @param {BuildOptions} [options]
 */
async function runBundler(entryPoints, options, folder = PAGES) {
  const { outputFiles, metafile, warnings } = await build({
    ...MINIFIED,
    entryPoints,
    absWorkingDir: folder,
    outbase: ".",
    outdir: ".",
    allowOverwrite: true,
    bundle: true,
    format: "esm",
    tsconfigRaw: {},
    loader: { ".woff2": "file" },
    assetNames: "vendor/[name]",
    ...options,
    write: false,
    metafile: true,
  });
  if (warnings.length) throw new Error("esbuild has warned of the code above");

  /** @type {BundleFile[]} */
  const files = outputFiles.map(({ path, contents }) => [relative(folder, path), contents]);
  return { files, outputs: metafile.outputs };
}

/** @param {Parameters<typeof runBundler>} parameters */
const bundleFiles = async (...parameters) => (await runBundler(...parameters)).files;

/**
 * Names a part of a page after its last source, such as `manage-team-page.js`. A part without a
 * source only passes on the exports of a module that is in a shared part.
 * @param {string} page
 * @param {Metafile["outputs"][string]} part
 */
function namePart(page, { inputs, entryPoint = "" }) {
  const holdsEntry = entryPoint in inputs;
  const sources = Object.keys(inputs).filter((source) => source.endsWith(".js"));
  const source = holdsEntry ? entryPoint : (sources.at(-1) ?? `exports/${entryPoint}`);
  return source.replace(`${page}/`, "").replaceAll("/", "-");
}

/**
 * Bundles a page into its `main.js`, and the parts that it loads on demand.
 * @param {string} page
 * @param {BuildOptions} [options]
 * @returns {Promise<BundleFile[]>}
 */
async function bundlePage(page, options) {
  const main = `${page}/main.js`;
  const { files, outputs } = await runBundler([main], {
    splitting: true,
    // Each set of importers gets a file of its own. If every part imports the main module, all the
    // code of the first load has the same importers, and so stays in one file.
    inject: [`./${main}`],
    entryNames: `${page}/[name]-[hash]`,
    chunkNames: `${page}/[name]-[hash]`,
    plugins: [stylesAsText],
    ...options,
  });

  const names = new Map(files.map(([path]) => [basename(path), namePart(page, outputs[path])]));
  /** @param {string} text */
  const rename = (text) => text.replace(/[\w-]+-\w{8}\.js/g, (name) => names.get(name) ?? name);
  /** @type {BundleFile[]} */
  const parts = files.map(([path, code]) => [rename(path), rename(Buffer.from(code).toString())]);
  // The page loads the shared part directly, without the file that would only import it.
  return parts.filter(([name]) => name !== `${page}/exports-main.js`);
}

/**
 * Bundles the loader. Its styles are a template with values, which esbuild leaves as it is.
 * @returns {Promise<BundleFile[]>}
 */
async function bundleLoader() {
  const [[name, code]] = await bundleFiles(["widget.js"], PLAIN_SCRIPT);
  /** @param {string} styles */
  const minify = (styles) =>
    styles.replace(/\s*([{};,!])\s*/g, "$1").replace(/(:)\s+|;(})|^\s+/g, "$1$2");
  // Only that template has line breaks.
  return [
    [
      name,
      Buffer.from(code)
        .toString()
        .replace(/\n[^`]+/, minify),
    ],
  ];
}

/**
 * Turns a file of texts into a module, because the widget's oldest browser cannot import JSON, and
 * the policy of its preview forbids `fetch`.
 * @param {string} name
 * @returns {Promise<BundleFile>}
 */
async function bundleWords(name) {
  const { code } = await transform(`export default ${readSource(name)}`, MINIFIED);
  return [name.replace(/\.json$/, ".js"), code];
}

/**
 * Replaces each `{{include FILE}}` of an HTML file by that file's bundle.
 * @param {string} name
 * @returns {Promise<BundleFile>}
 */
async function bundleDocument(name) {
  let html = readSource(name).replace(/^\s+/gm, "");
  for (const [placeholder, included] of html.matchAll(/\{\{include (.*?)\}\}/g)) {
    const [[, code]] = await bundleFiles([included], { format: "iife", target: OLDEST_BROWSER });
    html = html.replace(placeholder, () => Buffer.from(code).toString().trim());
  }
  return [name, html];
}

/** @returns {Promise<BundleFile[]>} */
async function bundlePages() {
  /** @param {string[]} patterns */
  const list = (...patterns) => globSync(patterns, { cwd: PAGES });
  /** @param {string} name @returns {BundleFile} */
  const copy = (name) => [name, readSource(name)];

  const groups = await Promise.all([
    bundlePage("desk"),
    bundlePage("embed", { target: OLDEST_BROWSER }),
    bundlePage("wall"),
    bundleFiles(["invitation/main.js", "shared/linkify.js"], { target: OLDEST_BROWSER }),
    bundleLoader(),
    bundleFiles(["form/main.js"], PLAIN_SCRIPT),
    bundleFiles(list("{desk,wall}/main.css", "manage/manage.css", "manage/*/page.css")),
    Promise.all(list("words/*/*.json").map(bundleWords)),
    Promise.all(list("**/index.html").map(bundleDocument)),
    list("meridian-chat.d.ts", "vendor/*.txt").map(copy),
  ]);
  return groups.flat();
}

/**
 * Lists the files that a folder lacks, has with other content, or has in excess.
 * @param {string} folder
 * @param {Map<string, string | Uint8Array>} files
 */
function listOutdated(folder, files) {
  const present = globSync("**", { cwd: folder, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => relative(folder, join(parentPath, name)));

  return [...new Set([...files.keys(), ...present])].filter((name) => {
    const [path, content] = [join(folder, name), files.get(name)];
    return !content || !existsSync(path) || !readFileSync(path).equals(Buffer.from(content));
  });
}

/**
 * Checks or rewrites a folder. A current file keeps its time, so cargo does not rebuild for it.
 * @param {string} folder
 * @param {BundleFile[]} bundle
 * @param {boolean} [onlyChecks]
 */
function updateFolder(folder, bundle, onlyChecks) {
  const files = new Map(bundle);
  if (files.size < bundle.length) throw new Error(`two files of ${folder} have the same name`);

  for (const name of listOutdated(folder, files)) {
    const [path, content] = [join(folder, name), files.get(name)];
    if (onlyChecks) {
      console.error(`${relative(ROOT, path)} does not match its sources; run: npm run bundle`);
      process.exitCode = 1;
    } else if (content) {
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, content);
    } else {
      rmSync(path);
    }
  }
}

const { check } = parseArgs({ options: { check: { type: "boolean" } } }).values;
const trial = await bundleFiles(["main.js", "main.css"], {}, TRIAL_PAGE);
updateFolder(join(ROOT, "node/helpdesk/bundle"), await bundlePages(), check);
updateFolder(join(ROOT, "cli/bundle"), trial, check);

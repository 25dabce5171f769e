// The lines that put a widget on a website.
import { useSignal } from "@preact/signals";
import { tags } from "../../../shared/elements.js";
import { renderButton } from "../../../desk/controls.js";
import { announce } from "../../../desk/state.js";
import { t as people } from "../../people/text.js";

const { code, div, pre, span } = tags;

/** Keeps a website's early calls. `guide.test.js` compares it with the guide's. */
const STUB =
  "<script>window.meridianChat??=new Proxy({early:[],then:0},{get:(o,k)=>o[k]??((...a)=>new Promise(r=>o.early.push([k,a,r])))})</script>";
const COPIED_MS = 3000;

/** Returns one tag for each node, so that the chat loads while a region is down. @param {string} id */
function formatTags(id) {
  const { dataset } = document.documentElement;
  const nodes = (dataset.nodes || dataset.public || location.origin).split(" ");
  return nodes
    .map((node) => `<script async src="${node}/widget.js" data-widget="${id}"></script>`)
    .join("\n");
}

/** @param {{ id: string }} props */
export function Snippet({ id }) {
  const isCopied = useSignal(false);

  async function run() {
    await navigator.clipboard.writeText(`${STUB}\n${formatTags(id)}`);
    announce(people("copied"));
    isCopied.value = true;
    setTimeout(() => (isCopied.value = false), COPIED_MS);
  }

  // A line would otherwise break at the hyphen of an attribute.
  const words = formatTags(id)
    .split(/(\s)/)
    .map((word) => (word.trim() ? span({ class: "word" }, word) : word));
  return div(
    { class: "snippet" },
    pre({ dir: "ltr", translate: false }, code({}, span({ class: "soft" }, STUB), "\n", words)),
    renderButton({ icon: isCopied.value ? "check" : "copy", label: people("copy"), run }),
  );
}

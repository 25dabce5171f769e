// Requests the reader's texts together with the page's script, so that they cost no further trip.
import { locateWords, pageName } from "./words.js";

const link = { rel: "modulepreload", href: locateWords(pageName) };
document.head.append(Object.assign(document.createElement("link"), link));

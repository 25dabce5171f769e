// The part of the library for links that the pages use. It is a bundle of its own.
export { find } from "linkifyjs";

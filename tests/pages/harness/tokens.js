import { generateKeyPairSync, sign } from "node:crypto";

const siteKeys = generateKeyPairSync("ec", { namedCurve: "P-256" });

/** The settings of a widget that accepts the tokens of `signVisitor`. */
export const SIGNING_WIDGET = {
  public_keys: [siteKeys.publicKey.export({ type: "spki", format: "pem" })],
};

/** Returns a website's token of a known visitor. Other options become claims. */
export function signVisitor(sub, { key = siteKeys.privateKey, seconds = 3600, ...more } = {}) {
  const claims = { sub, aud: "shop", exp: Math.floor(Date.now() / 1000) + seconds, ...more };
  const content = [{ alg: "ES256", typ: "JWT" }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  const signature = sign("sha256", Buffer.from(content), { key, dsaEncoding: "ieee-p1363" });
  return `${content}.${signature.toString("base64url")}`;
}

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { findProgram } from "./browser.js";
import { onTestEnd } from "./test.js";
import { eventually } from "./wait.js";

/** Waits until a proxy's process listens. Returns an object whose `log` is its error output. */
export async function waitForProxy(proxy, port) {
  const output = { log: "" };
  proxy.stderr.on("data", (data) => (output.log += data));
  await eventually(() => {
    assert.equal(proxy.exitCode, null, output.log);
    return once(connect(port, "127.0.0.1").end(), "connect");
  });
  return output;
}

/** Runs nginx with `sites` in its `http` block until the test ends. Browsers then use `port`. */
export async function startNginx(cluster, port, sites) {
  const folder = mkdtempSync(join(cluster.directory, "nginx-"));
  const spools = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${join(folder, name)};`,
  );
  const file = join(folder, "nginx.conf");
  writeFileSync(
    file,
    `daemon off; master_process off; pid ${folder}/pid; error_log stderr; events {}
    http { access_log off; ${spools.join(" ")} ${sites} }`,
  );

  const nginx = spawn(findProgram("nginx"), ["-e", "stderr", "-c", file]);
  const exited = once(nginx, "exit");
  const { pickPort } = cluster.network;
  onTestEnd(() => {
    cluster.network.pickPort = pickPort;
    nginx.kill("SIGKILL");
    return exited;
  });
  const output = await waitForProxy(nginx, port);
  cluster.network.pickPort = () => port;
  return output;
}

/** Returns a site that sets only what nginx needs to forward from `port` to `target`. */
export function formatDefaultSite(cluster, port, target) {
  const identity = join(cluster.directory, "certs", "node-1");
  return `server {
    listen 127.0.0.1:${port} ssl http2;
    ssl_certificate ${identity}.pem;
    ssl_certificate_key ${identity}.key;
    location / { proxy_pass https://127.0.0.1:${target}; }
  }`;
}

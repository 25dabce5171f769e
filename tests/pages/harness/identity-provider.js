import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import Provider from "oidc-provider";

const LIFETIMES = { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 };

/** An OpenID Connect provider that requires PKCE. Its login page has a link for each account. */
export class IdentityProvider {
  #server = createServer();

  /** `roles` has the roles of each account, by email address. `names` has the names of some. */
  constructor(roles, names = {}) {
    this.roles = roles;
    this.names = names;
  }

  async start() {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    this.issuer = `http://127.0.0.1:${this.#server.address().port}`;
  }

  stop() {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  /** Registers the node at `origin` as the only client, and returns its flags. */
  register(origin) {
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    const client = {
      client_id: "chat",
      token_endpoint_auth_method: "none",
      redirect_uris: [`${origin}/sign-in/callback`],
    };
    const provider = new Provider(this.issuer, {
      clients: [client],
      jwks: { keys: [privateKey.export({ format: "jwk" })] },
      cookies: { keys: [randomUUID()] },
      ttl: LIFETIMES,
      features: { devInteractions: { enabled: false } },
      claims: { openid: ["sub", "email", "email_verified", "roles", "name"] },
      findAccount: (_, email) => ({
        accountId: email,
        claims: () => ({
          sub: email,
          email,
          email_verified: true,
          roles: this.roles[email],
          name: this.names[email],
        }),
      }),
    });
    const serveProtocol = provider.callback();
    this.#server.on("request", (request, response) => {
      if (request.url.startsWith("/interaction/")) this.#serveLogin(provider, request, response);
      else if (request.url === "/favicon.ico") response.end();
      else serveProtocol(request, response);
    });
    return [`--oidc-issuer=${this.issuer}`, "--oidc-audience=chat", `--public-url=${origin}`];
  }

  async #serveLogin(provider, request, response) {
    const finish = (result) => provider.interactionFinished(request, response, result);
    const [, accountId] = request.url.split("?");
    if (accountId === "cancel") return finish({ error: "access_denied" });
    if (accountId) {
      const grant = new provider.Grant({ accountId, clientId: "chat" });
      grant.addOIDCScope("openid");
      return finish({ login: { accountId }, consent: { grantId: await grant.save() } });
    }
    const links = [...Object.keys(this.roles), "cancel"].map((id) => `<a href="?${id}">${id}</a>`);
    response.writeHead(200, { "content-type": "text/html" }).end(links.join(" "));
  }
}

/** A real login provider (oidc-provider) on loopback. Its pages load nothing from outside. */
import { generateKeyPairSync, sign } from "node:crypto";
import type { KeyObject } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { freePort } from "@cfs/testkit";
import { Provider } from "oidc-provider";
import type { Configuration } from "oidc-provider";
import type { Page } from "playwright-core";

export interface ProviderOptions {
  /** The groups of each account. NAME has the subject id-NAME and the address NAME@example.org. */
  readonly accounts: Readonly<Record<string, readonly string[]>>;
  /** Such as http://127.0.0.1:9401. */
  readonly dashboards: readonly string[];
  readonly clientSecret?: string;
}

const clientId = "cfs";
const html = (body: string): string => `<!doctype html><html lang="en"><title>Provider</title><main>${body}</main></html>`;
const loginForm = `<form method="post"><label>Account <input name="account"></label>
  <button>Continue</button><button name="deny" value="1">Deny</button></form>`;

function configurationOf({ accounts, dashboards, clientSecret }: ProviderOptions, key: KeyObject): Configuration {
  return {
    clients: [
      {
        client_id: clientId,
        ...(clientSecret === undefined ? { token_endpoint_auth_method: "none" } : { client_secret: clientSecret }),
        grant_types: ["authorization_code", "urn:ietf:params:oauth:grant-type:device_code"],
        redirect_uris: dashboards.map((origin) => `${origin}/dashboard/signed-in`),
      },
    ],
    jwks: { keys: [{ ...key.export({ format: "jwk" }), kid: "test" }] },
    cookies: { keys: ["only for tests"] },
    pkce: { required: () => true },
    claims: { email: ["email", "email_verified"], profile: ["preferred_username"], groups: ["groups"] },
    ttl: { AccessToken: 600, DeviceCode: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
    findAccount: (_context, sub) => {
      const name = sub.slice("id-".length);
      return { accountId: sub, claims: () => ({ sub, email: `${name}@example.org`, email_verified: true, groups: accounts[name] ?? [] }) };
    },
    renderError: (context, { error }) => void (context.body = html(`<h1>${error}</h1>`)),
    features: {
      devInteractions: { enabled: false },
      rpInitiatedLogout: { enabled: false },
      deviceFlow: {
        enabled: true,
        userCodeInputSource: (context, form) => void (context.body = html(`<h1>Enter the code</h1>${form}`)),
        userCodeConfirmSource: (context, form) => void (context.body = html(`${form}<button form="op.deviceConfirmForm">Confirm</button>`)),
        successSource: (context) => void (context.body = html("<h1>Done</h1>")),
      },
    },
  };
}

async function interact(provider: Provider, request: IncomingMessage, response: ServerResponse): Promise<void> {
  if (request.method === "GET") return void response.writeHead(200, { "content-type": "text/html" }).end(html(loginForm));
  const form = new URLSearchParams((await request.toArray()).join(""));
  if (form.has("deny")) return provider.interactionFinished(request, response, { error: "access_denied" });
  const accountId = `id-${form.get("account")}`;
  const grant = new provider.Grant({ accountId, clientId });
  grant.addOIDCScope(String((await provider.interactionDetails(request, response)).params["scope"]));
  return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

export class TestProvider {
  readonly issuer: string;
  /** For `cfs admin login-provider set`. */
  readonly flags: readonly string[];
  /** While this is true, it drops each connection. */
  isAway: boolean = false;
  readonly #key: KeyObject = generateKeyPairSync("rsa", { modulusLength: 2_048 }).privateKey;
  readonly #server: Server;

  private constructor(port: number, options: ProviderOptions) {
    this.issuer = `http://127.0.0.1:${port}`;
    this.flags = ["--issuer", this.issuer, "--client-id", clientId];
    const provider = new Provider(this.issuer, configurationOf(options, this.#key));
    const answer = provider.callback();
    this.#server = createServer((request, response) => {
      if (this.isAway) return void request.socket.destroy();
      const answering =
        request.url?.startsWith("/interaction/") === true ? interact(provider, request, response) : answer(request, response);
      answering.catch((reason: unknown) => response.writeHead(500).end(String(reason)));
    });
  }

  static async start(options: ProviderOptions): Promise<TestProvider> {
    const port = await freePort();
    const provider = new TestProvider(port, options);
    await once(provider.#server.listen(port, "127.0.0.1"), "listening");
    return provider;
  }

  /** An ID token with the provider's key, for claims that no login would give. */
  token(claims: Readonly<Record<string, unknown>>): string {
    const iat = Math.floor(Date.now() / 1000);
    const payload = { iss: this.issuer, aud: clientId, iat, exp: iat + 600, ...claims };
    const text = [{ alg: "RS256", kid: "test" }, payload].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    return `${text}.${sign("sha256", Buffer.from(text), this.#key).toString("base64url")}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }
}

/** On the provider's page. Null denies. */
export async function answerProvider(page: Page, account: string | null): Promise<void> {
  await page.getByLabel("Account").fill(account ?? "");
  await page.getByRole("button", { name: account === null ? "Deny" : "Continue" }).click();
}

/** From the dashboard's first page, in a tab that the provider does not know yet. */
export async function signIn(page: Page, account: string | null): Promise<void> {
  await page.getByRole("button", { name: /^Sign in with/ }).click();
  await answerProvider(page, account);
  await page.waitForURL(({ pathname }) => pathname.startsWith("/dashboard/") && !pathname.endsWith("/signed-in"));
}

/**
 * Sets and shows the login provider, and gives the client that speaks to it.
 *
 * Invariant: the client secret reaches the log only sealed by the secret of the authority.
 */
import { dashboardService } from "@cfs/api";
import type { LoginProviderInfo, LoginProviderSetRequest, LoginProviderShowReply } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { LoginProvider } from "@cfs/namespace";
import { addressOf, callUnary, clusterSecurity } from "@cfs/rpc";
import { checkedProvider, fingerprintOf, openKey, parseSealedKey, sealKey, tenantAdminGrant } from "@cfs/trust";
import { tenantNamed } from "../../admin/tenant-calls.ts";
import { readSecrets } from "../authority-secret.ts";
import { roleText } from "./login-standing.ts";
import type { LoginParts, LoginStore } from "./login-store.ts";
import { ProviderClient } from "./provider-client.ts";

export const redirectPath: string = "/dashboard/signed-in";
const secretPurpose = "cfs login provider";
const originTimeoutMs = 3_000;

const connectionOf = (provider: LoginProvider): string => JSON.stringify({ ...provider, mappings: [] });

/** Undefined if none of the secrets has sealed it. */
export function openClientSecret(sealedSecret: string, secrets: readonly string[]): string | undefined {
  const sealed = parseSealedKey(sealedSecret);
  if (sealed === null) return "";
  const open = (secret: string): string[] => {
    try {
      return [openKey(sealed, secret, secretPurpose)];
    } catch {
      return [];
    }
  };
  return secrets.flatMap(open)[0];
}

export class ProviderSettings {
  /** Of the dashboard of this server; null without one. */
  origin: string | null = null;
  readonly #parts: LoginParts;
  readonly #store: LoginStore;
  #known: { readonly connection: string; readonly client: ProviderClient } | null = null;
  /** Each attempt takes a tenth of a second, so none is repeated. */
  #opened: { readonly attempt: string; readonly secret: string | undefined } | null = null;

  constructor(parts: LoginParts, store: LoginStore) {
    this.#parts = parts;
    this.#store = store;
  }

  get current(): LoginProvider {
    const { provider } = this.#store.people;
    if (provider !== null) return provider;
    throw new CfsError("NOT_FOUND", "the cluster has no login provider", { details: { next: "see: cfs admin login-provider set --help" } });
  }

  /** A login begins with a fresh one, so that nobody is sent to a provider that is away. */
  async client(provider: LoginProvider, { isFresh }: { readonly isFresh: boolean }): Promise<ProviderClient> {
    const connection = connectionOf(provider);
    if (!isFresh && this.#known?.connection === connection) return this.#known.client;
    const client = await ProviderClient.discover(this.#parts.clock, provider, await this.#secretOf(provider));
    this.#known = { connection, client };
    return client;
  }

  async #secretOf({ sealedSecret }: LoginProvider): Promise<string> {
    if (sealedSecret === "") return "";
    const secrets = await readSecrets(this.#parts.place);
    const attempt = JSON.stringify([sealedSecret, secrets]);
    if (this.#opened?.attempt !== attempt) this.#opened = { attempt, secret: openClientSecret(sealedSecret, secrets) };
    if (this.#opened.secret !== undefined) return this.#opened.secret;
    const next = "use another server, give this one the authority.secret, or repeat: cfs admin login-provider set";
    throw new CfsError("NO_KEY", "this server cannot open the client secret for the login provider", { details: { next } });
  }

  /** Returns warnings. */
  async set(request: LoginProviderSetRequest): Promise<string[]> {
    const { cluster, clock, random } = this.#parts;
    const { issuer, clientId, clientSecret, groupsClaim, ca, ...asked } = checkedProvider(request);
    const mappings = asked.mappings.map(({ group, role }) => {
      const tenant = /^tenant-admin:(.+)$/.exec(role)?.[1];
      return { id: cluster.newId(), group, grant: tenant === undefined ? role : tenantAdminGrant(tenantNamed(cluster.book, tenant).id) };
    });
    const sealedSecret = clientSecret && JSON.stringify(sealKey(random, clientSecret, await this.#store.sealingSecret(), secretPurpose));
    const draft = { issuer, clientId, sealedSecret, groupsClaim, scopes: "", ca, mappings };
    const client = await ProviderClient.discover(clock, draft, clientSecret).catch((reason: unknown) => {
      // The other codes would tell the command that this server or its own certificate is at fault.
      const next = "check --issuer and --ca: the servers read ISSUER/.well-known/openid-configuration";
      throw new CfsError("INVALID", CfsError.from(reason).text, { details: { next } });
    });
    const scopes = [...new Set(["openid", ...(asked.scopes.length > 0 ? asked.scopes : client.usualScopes)])].join(" ");
    const before = this.#store.people.provider;
    const refusal = await this.#store.change(
      { kind: "setProvider", provider: { ...draft, scopes } },
      ({ provider }) => provider !== before,
    );
    if (refusal !== null) throw new CfsError(refusal, "a tenant of a mapping has just gone; see: cfs admin tenant list");
    const warnings: string[] = [];
    if (!client.hasDeviceFlow) warnings.push("the provider has no device flow, so cfs login will not work");
    if (issuer === "https://accounts.google.com" && groupsClaim === "groups")
      warnings.push("Google sends no groups, so nobody can sign in; map addresses or domains: --groups-claim email, or hd");
    if (mappings.length === 0) warnings.push("no group has a role, so nobody can sign in; add --map GROUP=ROLE");
    if (sealedSecret === "" && (before?.sealedSecret ?? "") !== "")
      warnings.push("the client has no secret any more; see --client-secret-file");
    return warnings;
  }

  get info(): LoginProviderInfo | null {
    const { book } = this.#parts.cluster;
    if (book.people.provider === null) return null;
    const { issuer, clientId, sealedSecret, groupsClaim, scopes, ca } = book.people.provider;
    const mappings = book.people.provider.mappings.map(({ group, grant }) => ({ group, role: roleText(book, grant) }));
    return { issuer, clientId, hasSecret: sealedSecret !== "", groupsClaim, scopes: scopes.split(" "), hasCa: ca !== "", mappings };
  }

  async show(withRedirects: boolean): Promise<LoginProviderShowReply> {
    const { cluster, clock, log } = this.#parts;
    const parts = { clock, security: clusterSecurity(clock, cluster.secrets.clusterId, cluster.secrets) };
    const silentServers: string[] = [];
    const originAt = async (address: string): Promise<string | null> => {
      try {
        const request = { visitor: null, isOriginOnly: true };
        return new URL((await callUnary(parts, addressOf(address), dashboardService.link, request, { timeoutMs: originTimeoutMs })).url)
          .origin;
      } catch (reason) {
        if (CfsError.from(reason).code !== "NOT_FOUND") silentServers.push(address);
        return null;
      }
    };
    const origins = withRedirects ? [this.origin, ...(await Promise.all((log.others ?? []).map(originAt)))] : [];
    const redirectUris = [...new Set(origins)].flatMap((origin) => (origin === null ? [] : [new URL(redirectPath, origin).href]));
    return {
      provider: this.info,
      redirectUris,
      silentServers,
      address: cluster.addresses[0] ?? "",
      authority: fingerprintOf(cluster.secrets.authorities[0] as string),
    };
  }
}

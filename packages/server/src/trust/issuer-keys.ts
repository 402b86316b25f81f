/**
 * The keys of the issuers, as one node knows them: stored in the book, or fetched and kept.
 *
 * Invariant: only settings of an administrator and the issuer's own discovery document name a URL.
 * Whatever tokens come, the keys of an issuer are fetched once in `againMs` at most.
 */
import { CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { IssuerSettings } from "@cfs/namespace";
import { keysUrlOf, parseKeySet, shownClaim, TokenRefusal, verifyIdentityToken } from "@cfs/trust";
import type { KeySet } from "@cfs/trust";
import { fetchFromIssuer } from "./issuer-fetch.ts";

export interface IssuerKeysParts {
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  readonly logger: Logger;
  readonly fetch?: typeof fetchFromIssuer;
}

interface Kept {
  /** The settings that the keys belong to. */
  readonly source: string;
  keys: KeySet | null;
  fetchedMs: number;
  triedMs: number;
  failure: string;
  fetching: Promise<void>;
}

const againMs = 10_000;
/** A key that the issuer has withdrawn counts for so long. */
const freshMs = 600_000;
/** While the issuer does not answer, its last keys count as long as the tokens of the charts. */
const staleMs = 3 * 86_400_000;
/**
 * EKS, GKE and AKS replace their keys unasked, so stored ones are only a start. Each of their
 * clusters has its own URL. Other URLs can be shared, and then only stored keys tell issuers apart.
 */
const rotatingIssuers =
  /^https:\/\/(?:oidc\.eks\.[a-z\d-]+\.amazonaws\.com(?:\.cn)?|container\.googleapis\.com|[a-z\d]+\.oic\.prod-aks\.azure\.com)\//;

export class IssuerKeys {
  readonly #parts: IssuerKeysParts;
  /** By the name of the issuer. */
  readonly #kept: Map<string, Kept> = new Map();

  constructor(parts: IssuerKeysParts) {
    this.#parts = parts;
  }

  /** `isKeyMissing`: a token has named a key that the last answer lacked. */
  async of(issuer: IssuerSettings, isKeyMissing: boolean): Promise<KeySet> {
    const stored = issuer.keys === "" ? null : (JSON.parse(issuer.keys) as { readonly keys: KeySet }).keys;
    if (stored !== null && !rotatingIssuers.test(issuer.url)) return stored;
    const [kept, nowMs] = [this.#keptOf(issuer), this.#parts.clock.monotonicMs()];
    if (stored !== null && kept.keys === null && !isKeyMissing) return stored;
    if (isKeyMissing || nowMs >= kept.fetchedMs + freshMs) {
      if (nowMs >= kept.triedMs + againMs) [kept.triedMs, kept.fetching] = [nowMs, this.#refresh(issuer, kept)];
      await kept.fetching;
    }
    if (kept.keys !== null && nowMs < kept.fetchedMs + staleMs) return kept.keys;
    if (stored !== null && !isKeyMissing) return stored;
    const next = "check --url, --keys-url and --ca of cfs admin issuer set, or store the keys with --keys";
    throw new TokenRefusal("keys", `the keys of the issuer ${issuer.name} cannot be fetched: ${kept.failure}`, next);
  }

  /** Returns the subject. Throws a `TokenRefusal`. */
  async verify(token: string, issuer: IssuerSettings, nowSec: number): Promise<string> {
    const attempt = async (isKeyMissing: boolean): Promise<string> =>
      verifyIdentityToken(token, { ...issuer, keys: await this.of(issuer, isKeyMissing), nowSec });
    return attempt(false).catch((reason: unknown) => {
      if (reason instanceof TokenRefusal && reason.fault === "key") return attempt(true);
      throw reason;
    });
  }

  keepOnly(issuers: ReadonlyMap<string, unknown>): void {
    for (const name of this.#kept.keys()) if (!issuers.has(name)) this.#kept.delete(name);
  }

  #keptOf({ name, url, keys, keysUrl, ca }: IssuerSettings): Kept {
    const [source, known] = [JSON.stringify([url, keys, keysUrl, ca]), this.#kept.get(name)];
    if (known?.source === source) return known;
    const kept = { source, keys: null, fetchedMs: -Infinity, triedMs: -Infinity, failure: "", fetching: Promise.resolve() };
    this.#kept.set(name, kept);
    return kept;
  }

  async #refresh(issuer: IssuerSettings, kept: Kept): Promise<void> {
    try {
      const url = issuer.keysUrl === "" ? await this.#discover(issuer) : keysUrlOf(issuer.keysUrl);
      kept.keys = parseKeySet(await this.#get(url, issuer.ca));
      kept.fetchedMs = this.#parts.clock.monotonicMs();
    } catch (reason) {
      kept.failure = reason instanceof CfsError ? reason.text : (reason as Error).message || "no connection";
      this.#parts.logger.warn("the keys of an issuer cannot be fetched", { issuer: issuer.name, reason: kept.failure });
    }
  }

  async #discover({ url, ca }: IssuerSettings): Promise<URL> {
    const place = keysUrlOf(`${url.replace(/\/$/, "")}/.well-known/openid-configuration`);
    const text = await this.#get(place, ca);
    let document: { readonly issuer?: unknown; readonly jwks_uri?: unknown } | null;
    try {
      document = JSON.parse(text) as typeof document;
    } catch {
      throw new CfsError("INVALID", "the discovery document is not JSON");
    }
    if (document?.issuer !== url) throw new CfsError("INVALID", `the discovery document is of the issuer ${shownClaim(document?.issuer)}`);
    const found = keysUrlOf(typeof document.jwks_uri === "string" ? document.jwks_uri : "");
    // An issuer elsewhere must not send this node to the ports of its own machine.
    if (found.protocol === "http:" && place.protocol !== "http:")
      throw new CfsError("INVALID", "the discovery document names no https URL");
    return found;
  }

  /** A redirection is a failure. */
  async #get(url: URL, ca: string): Promise<string> {
    const { status, text } = await (this.#parts.fetch ?? fetchFromIssuer)(this.#parts.clock, url, { ca });
    if (status !== 200) throw new CfsError("UNREACHABLE", `${url.origin} answers with status ${status}`);
    return text;
  }
}

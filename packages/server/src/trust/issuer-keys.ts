/**
 * The keys of the issuers, as one node knows them: stored in the book, or fetched and kept.
 *
 * Invariant: only settings of an administrator and the issuer's own discovery document name a URL.
 * Whatever tokens come, the keys of an issuer are fetched once in `againMs` at most.
 */
import { get as httpGet } from "node:http";
import { get as httpsGet } from "node:https";
import { CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { IssuerSettings } from "@cfs/namespace";
import { allowedLookup, linkLocalRefusal } from "@cfs/rpc";
import { keysUrlOf, parseKeySet, shownClaim, TokenRefusal } from "@cfs/trust";
import type { KeySet } from "@cfs/trust";

export interface IssuerKeysParts {
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  readonly logger: Logger;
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

const timeoutMs = 4_000;
const documentBytesMax = 262_144;
const againMs = 10_000;
/** A key that the issuer has withdrawn counts for so long. */
const freshMs = 600_000;
/** While the issuer does not answer, its last keys count for so long. */
const staleMs = 86_400_000;

export class IssuerKeys {
  readonly #parts: IssuerKeysParts;
  /** By the name of the issuer. */
  readonly #kept: Map<string, Kept> = new Map();

  constructor(parts: IssuerKeysParts) {
    this.#parts = parts;
  }

  /** `isKeyMissing`: a token has named a key that the last answer lacked. */
  async of(issuer: IssuerSettings, isKeyMissing: boolean): Promise<KeySet> {
    if (issuer.keys !== "") return (JSON.parse(issuer.keys) as { readonly keys: KeySet }).keys;
    const [kept, nowMs] = [this.#keptOf(issuer), this.#parts.clock.monotonicMs()];
    if (isKeyMissing || nowMs >= kept.fetchedMs + freshMs) {
      if (nowMs >= kept.triedMs + againMs) [kept.triedMs, kept.fetching] = [nowMs, this.#refresh(issuer, kept)];
      await kept.fetching;
    }
    if (kept.keys !== null && nowMs < kept.fetchedMs + staleMs) return kept.keys;
    const next = "check --url, --keys-url and --ca of cfs admin issuer set, or store the keys with --keys";
    throw new TokenRefusal("keys", `the keys of the issuer ${issuer.name} cannot be fetched: ${kept.failure}`, next);
  }

  keepOnly(issuers: ReadonlyMap<string, unknown>): void {
    for (const name of this.#kept.keys()) if (!issuers.has(name)) this.#kept.delete(name);
  }

  #keptOf({ name, url, keysUrl, ca }: IssuerSettings): Kept {
    const [source, known] = [JSON.stringify([url, keysUrl, ca]), this.#kept.get(name)];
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
  #get(url: URL, ca: string): Promise<string> {
    return new Promise((resolve, reject) => {
      const refusal = linkLocalRefusal("an issuer", url.hostname);
      if (refusal !== null) throw refusal;
      const options = { agent: false, lookup: allowedLookup("an issuer"), ...(ca !== "" && { ca }) };
      const fail = (why: string): void => {
        reject(new CfsError("UNREACHABLE", `${url.origin} ${why}`));
        request.destroy();
      };
      const request = (url.protocol === "https:" ? httpsGet : httpGet)(url, options, (response) => {
        const chunks: Buffer[] = [];
        let sizeBytes = 0;
        response.on("error", reject).on("end", () => resolve(Buffer.concat(chunks).toString()));
        response.on("data", (chunk: Buffer) => {
          sizeBytes += chunk.length;
          if (sizeBytes > documentBytesMax) fail(`sends more than ${documentBytesMax} bytes`);
          else chunks.push(chunk);
        });
        if (response.statusCode !== 200) fail(`answers with status ${response.statusCode}`);
      });
      const cancel = this.#parts.clock.after(timeoutMs, () => fail(`does not answer within ${timeoutMs / 1000} s`));
      request.on("close", cancel).on("error", reject);
    });
  }
}

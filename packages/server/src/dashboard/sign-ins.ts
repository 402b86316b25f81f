/**
 * The links that this server has given out, and the browsers that have used one.
 *
 * A sign-in has two secrets. One is in a cookie, which scripts cannot read. The other is in a
 * header that the page sets: a browser sends a cookie to every port of a host, and with requests
 * that other pages cause. So neither secret is of use alone.
 * Invariants: a link works once. Only hashes of secrets are kept, and only in memory.
 */
import { createHash, randomBytes } from "node:crypto";
import type { Clock } from "@cfs/core";
import type { Login } from "@cfs/namespace";
import type { PeerIdentity } from "@cfs/trust";

export interface Visitor {
  /** Null on a server without certificates. */
  readonly identity: PeerIdentity | null;
  /** Of a person. It then decides about access, in place of an enrolment. */
  readonly login?: Login | undefined;
  /** The authorities at the time of the link. A rotation may follow a leak, so it ends sign-ins. */
  readonly keyring: string;
  /** On the monotonic clock. */
  readonly untilMs: number;
}

export interface SignInSecrets {
  readonly cookie: string;
  readonly proof: string;
}

export const linkMs: number = 15 * 60_000;
export const signInMs: number = 12 * 3_600_000;
/** Of links, and of sign-ins. One more ends the oldest of whoever has most. */
export const entriesMax = 1_024;

type Entries = Map<string, { readonly visitor: Visitor; readonly untilMs: number }>;

const newSecret = (): string => randomBytes(24).toString("base64url");
const keyOf = (...secrets: readonly string[]): string => createHash("sha256").update(JSON.stringify(secrets)).digest("hex");

/** So a viewer who signs in again and again does not push the administrators out. */
function oldestOfLargestOwner(entries: Entries): string {
  const byOwner = Map.groupBy(entries, ([, { visitor }]) => visitor.login?.subject ?? visitor.identity?.id);
  return [...byOwner.values()].reduce((most, own) => (own.length > most.length ? own : most))[0]?.[0] ?? "";
}

export class SignIns {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #links: Entries = new Map();
  readonly #signIns: Entries = new Map();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Returns its secret. */
  newLink(visitor: Visitor): string {
    const secret = newSecret();
    this.#add(this.#links, keyOf(secret), visitor, Math.min(visitor.untilMs, this.#clock.monotonicMs() + linkMs));
    return secret;
  }

  /** Null if the link is unknown, used or over. */
  useLink(secret: string): Visitor | null {
    const visitor = this.#find(this.#links, keyOf(secret));
    this.#links.delete(keyOf(secret));
    return visitor;
  }

  begin(visitor: Visitor): SignInSecrets {
    const [cookie, proof] = [newSecret(), newSecret()];
    this.#add(this.#signIns, keyOf(cookie, proof), visitor, visitor.untilMs);
    return { cookie, proof };
  }

  visitorOf({ cookie, proof }: SignInSecrets): Visitor | null {
    return this.#find(this.#signIns, keyOf(cookie, proof));
  }

  end({ cookie, proof }: SignInSecrets): void {
    this.#signIns.delete(keyOf(cookie, proof));
  }

  #find(entries: Entries, key: string): Visitor | null {
    const entry = entries.get(key);
    return entry !== undefined && this.#clock.monotonicMs() < entry.untilMs ? entry.visitor : null;
  }

  #add(entries: Entries, key: string, visitor: Visitor, untilMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [old, entry] of entries) if (entry.untilMs <= nowMs) entries.delete(old);
    if (entries.size >= entriesMax) entries.delete(oldestOfLargestOwner(entries));
    entries.set(key, { visitor, untilMs });
  }
}

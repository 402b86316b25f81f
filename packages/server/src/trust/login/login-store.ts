/** The logins in the trust book, as one node reads and changes them. */
import { CfsError, pause } from "@cfs/core";
import type { Clock, ErrorCode, Logger, Random } from "@cfs/core";
import { endOfLogin, loginsMax } from "@cfs/namespace";
import type { Login, LoginBook, LoginStep } from "@cfs/namespace";
import type { AuditLog } from "../audit-log.ts";
import { readSecrets } from "../authority-secret.ts";
import type { SecretPlace } from "../authority-secret.ts";
import type { ClusterTrust, TrustLog } from "../cluster-trust.ts";
import type { PeerCheck } from "../peer-check.ts";

export interface LoginParts {
  readonly cluster: ClusterTrust;
  readonly log: Pick<TrustLog, "rulesVersion" | "others">;
  readonly audit: Pick<AuditLog, "write">;
  readonly check: Pick<PeerCheck, "reject">;
  readonly place: SecretPlace;
  readonly clock: Clock;
  readonly random: Pick<Random, "bytes">;
  readonly logger: Logger;
}

const copyWaitMs = 2_000;
const copyLookMs = 10;

export class LoginStore {
  readonly #parts: LoginParts;
  /** By id: sign-ins and sign-outs of browsers that the log does not have yet. */
  readonly #unsent: Map<string, Login> = new Map();

  constructor(parts: LoginParts) {
    this.#parts = parts;
  }

  get people(): LoginBook {
    return this.#parts.cluster.book.people;
  }

  get active(): Login[] {
    const { people } = this;
    const nowSec = this.#parts.clock.wallTime().sec;
    return [...new Map([...people.logins, ...this.#unsent]).values()].filter(
      (one) => !one.isSignedOut && endOfLogin(people, one, nowSec) === null,
    );
  }

  /**
   * Resolves with why the log has refused it, or with null. The caller asks this node next, whose
   * copy may be behind the coordinator's. So it waits a while until that `isShown`.
   */
  async change(step: LoginStep, isShown: (people: LoginBook) => boolean): Promise<ErrorCode | null> {
    const { cluster, clock } = this.#parts;
    const refusal = await cluster.change({ kind: "login", step });
    if (refusal !== null) return refusal;
    const untilMs = clock.monotonicMs() + copyWaitMs;
    while (!isShown(this.people) && clock.monotonicMs() < untilMs) await pause(clock, copyLookMs);
    return null;
  }

  save(login: Login): Promise<ErrorCode | null> {
    return this.change({ kind: "setLogin", login }, ({ logins }) => logins.get(login.id)?.isSignedOut === login.isSignedOut);
  }

  /** A browser must not wait for a majority: people need the dashboard most when there is none. */
  saveLater(login: Login): void {
    if (this.#unsent.size < loginsMax || this.#unsent.has(login.id)) this.#unsent.set(login.id, login);
  }

  async ship(): Promise<void> {
    for (const login of this.#unsent.values()) {
      await this.save(login);
      if (this.#unsent.get(login.id) === login) this.#unsent.delete(login.id);
    }
  }

  /** The newest secret of the authority. */
  async sealingSecret(): Promise<string> {
    const secret = (await readSecrets(this.#parts.place)).at(-1);
    if (secret !== undefined) return secret;
    const next = "ask another server with --server, or copy ~/.cfs/CLUSTER/authority.secret to this one";
    throw new CfsError("ACCESS_DENIED", "this server cannot seal a secret without that of the authority", { details: { next } });
  }
}

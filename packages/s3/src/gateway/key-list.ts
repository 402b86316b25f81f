/**
 * The access keys, as a gateway knows them. It asks the cluster every second, and at once for a key
 * that it does not know. Each answer also has the named keys, and the encryption of the drives.
 *
 * Invariant: each answer comes from a list that the cluster has confirmed in a call that began at
 * most `validMs` ago. So a revoked key stops in that time, also on a gateway that is cut off.
 */
import type { GatewayKey, GatewayTenant, KeyFetchReply, PersonSerial } from "@cfs/api";
import { CfsError, isDefect, pause, Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import type { Drives, DriveState } from "../buckets/encryption.ts";
import type { NamedKey, NamedKeys } from "../encryption/object-keys.ts";

export interface KeySource {
  /** Rejects within a few seconds if the server does not answer. */
  fetch(version: string): Promise<KeyFetchReply>;
  /** The next call goes to another server. */
  turn(): Promise<void>;
  readonly serverCount: number;
}

export interface KeyListParts {
  readonly source: KeySource;
  /** It must go on while the process stands still. */
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly logger: Logger;
  /** A key that only this gateway has. */
  readonly firstKey?: GatewayKey | undefined;
}

const intervalMs = 1_000;
const validMs = 4_000;
/** A request waits through a fail-over. */
const patienceMs = 8_000;
/** Anybody can send unknown keys, so they must not set the pace of the calls. */
const gapMs = 100;
/** After each server has failed to open a secret, the gateway asks for it so rarely. */
const lockedAgainMs = 60_000;

export class KeyList implements Drives, NamedKeys {
  readonly #parts: KeyListParts;
  readonly #rounds: Periodic;
  #keys: ReadonlyMap<string, GatewayKey> = new Map();
  #tenants: ReadonlyMap<string, GatewayTenant> = new Map();
  #serialByPerson: ReadonlyMap<string, number> = new Map();
  #namedKeys: readonly NamedKey[] | null = null;
  #version = "";
  #encryption: DriveState = "unknown";
  /** When the last call began, and the last one that was answered. */
  #askedMs = -Infinity;
  #confirmedMs = -Infinity;
  #asking: Promise<void> | null = null;
  #failure: CfsError | null = null;
  #locked = { count: 0, turnsLeft: 0, againMs: 0 };
  #isClosed = false;

  constructor(parts: KeyListParts) {
    this.#parts = parts;
    this.#rounds = new Periodic(parts, { intervalMs, failure: "asking for the access keys failed" }, () => this.#ask());
  }

  /** Throws if the cluster gives no keys to this machine. */
  async start(): Promise<void> {
    await this.#whenConfirmed();
    this.#rounds.start();
  }

  get count(): number {
    return [...this.#keys.values()].filter(({ isOfRule }) => isOfRule !== true).length;
  }

  /** Access keys and named keys whose secret no server has opened. */
  get lockedCount(): number {
    return this.#locked.count;
  }

  get ageMs(): number {
    return this.#parts.clock.monotonicMs() - this.#confirmedMs;
  }

  /** The cluster has answered so lately that keys count. */
  get isConfirmed(): boolean {
    return this.ageMs <= validMs;
  }

  get tenants(): ReadonlyMap<string, GatewayTenant> {
    return this.#tenants;
  }

  get namedKeys(): readonly NamedKey[] | null {
    return this.#namedKeys;
  }

  get encryption(): DriveState {
    return this.#encryption;
  }

  /** As new as the last `find`. */
  isRevoked({ person, serial }: PersonSerial): boolean {
    return (this.#serialByPerson.get(person) ?? 0) > serial;
  }

  refresh(): Promise<void> {
    return this.#whenConfirmed();
  }

  /** The same object while the key lives. Rejects with UNREACHABLE when the answer is in doubt. */
  find(accessKey: string): Awaitable<GatewayKey | null> {
    const key = this.#keys.get(accessKey);
    if (key !== undefined && key.secretKey !== "" && this.ageMs <= validMs) return key;
    return this.#findLate(accessKey);
  }

  async #findLate(accessKey: string): Promise<GatewayKey | null> {
    await this.#whenConfirmed().catch((cause: unknown) => {
      if (!(cause instanceof CfsError)) throw cause;
      // The client has not shown who it is yet, so only the log has the reason.
      throw new CfsError("UNREACHABLE", "the gateway cannot check access keys, because its cluster does not answer", { cause });
    });
    const key = this.#keys.get(accessKey) ?? null;
    if (key?.secretKey === "") throw new CfsError("UNREACHABLE", "no server can open the secret of this access key");
    return key;
  }

  /** Waits for the answer to a call that begins now or later. */
  async #whenConfirmed(): Promise<void> {
    const { clock } = this.#parts;
    const sinceMs = clock.monotonicMs();
    for (;;) {
      await this.#ask();
      if (this.#confirmedMs >= sinceMs && this.ageMs <= validMs) return;
      const isRefused = this.#failure !== null && !["UNREACHABLE", "TIMED_OUT", "AGAIN"].includes(this.#failure.code);
      if (this.#isClosed || isRefused || clock.monotonicMs() > sinceMs + patienceMs)
        throw this.#failure ?? new CfsError("UNREACHABLE", "the cluster has not confirmed the access keys in time");
    }
  }

  /** Joins the call that is under way. Rejects only with a defect. */
  #ask(): Promise<void> {
    return (this.#asking ??= this.#askOnce().finally(() => (this.#asking = null)));
  }

  async #askOnce(): Promise<void> {
    const { source, clock, logger } = this.#parts;
    const earlyMs = this.#askedMs + gapMs - clock.monotonicMs();
    if (earlyMs > 0) await pause(clock, earlyMs);
    if (this.#isClosed) return;
    const askedMs = (this.#askedMs = clock.monotonicMs());
    const triesAnother = this.#locked.count > 0 && (this.#locked.turnsLeft > 0 || askedMs >= this.#locked.againMs);
    const known = triesAnother ? "" : this.#version;
    try {
      if (triesAnother) await source.turn();
      const reply = await source.fetch(known);
      if (reply.version !== known) this.#take(reply);
      this.#takeEncryption(reply);
      if (this.#failure !== null) logger.info("the cluster confirms the access keys again");
      [this.#confirmedMs, this.#failure] = [askedMs, null];
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      const failure = CfsError.from(reason);
      if (this.#failure === null && !this.#isClosed) logger.warn("the cluster does not confirm the access keys", { reason: failure.text });
      this.#failure = failure;
      await source.turn();
    }
  }

  #takeEncryption({ encryption }: KeyFetchReply): void {
    if (encryption === "encrypted" || encryption === "converting" || encryption === "plain") this.#encryption = encryption;
    // A drive never becomes plain again. So an outage, or a server of an earlier release, does not
    // take back what the cluster has confirmed.
    else if (this.#encryption !== "encrypted") this.#encryption = "unknown";
  }

  /** Returns the names of those that lack a secret. */
  #takeNamed(named: KeyFetchReply["named"]): string[] {
    const opened = (this.#namedKeys ?? []).flatMap(({ versions }) => versions).filter(({ secret }) => secret !== "");
    const known = new Map(opened.map(({ id, secret }) => [id, secret]));
    const keys = named?.keys.map((key) => ({
      ...key,
      versions: key.versions.map(({ id, secret }) => ({ id, secret: key.isDisabled ? "" : secret || (known.get(id) ?? "") })),
    }));
    this.#namedKeys = keys ?? null;
    return (keys ?? []).filter((key) => !key.isDisabled && key.versions.some(({ secret }) => secret === "")).map(({ name }) => name);
  }

  #take({ version, keys, tenants, revoked, named }: KeyFetchReply): void {
    const { source, clock, logger, firstKey } = this.#parts;
    // A key never changes, and this server may lack a secret that another one has opened.
    const kept = keys.map((next) => {
      const old = this.#keys.get(next.key.accessKey);
      return old !== undefined && old.secretKey !== "" ? old : next;
    });
    if (firstKey !== undefined) kept.push(firstKey);
    const locked = kept.filter(({ secretKey }) => secretKey === "").map(({ key }) => key.accessKey);
    locked.push(...this.#takeNamed(named));
    const turnsLeft = version === this.#version ? this.#locked.turnsLeft - 1 : source.serverCount - 1;
    if (locked.length > 0 && turnsLeft === 0) {
      const next = "give the servers the authority.secret that has sealed them; or revoke access keys, and import named keys again";
      logger.warn("no server opens the secrets of some access keys or named keys", {
        count: locked.length,
        keys: locked.slice(0, 10).join(" "),
        next,
      });
    }
    this.#locked = { count: locked.length, turnsLeft, againMs: clock.monotonicMs() + lockedAgainMs };
    this.#keys = new Map(kept.map((one) => [one.key.accessKey, one]));
    this.#tenants = new Map(tenants.map((one) => [one.id, one]));
    this.#serialByPerson = new Map(revoked?.people.map(({ person, serial }) => [person, serial]));
    this.#version = version;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#rounds.close();
    await this.#asking;
  }
}

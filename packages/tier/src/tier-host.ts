/**
 * Joins an engine with its S3 tier. A server without a tier loads neither its parts nor the AWS
 * SDK.
 *
 * The coordinator reads the settings and hands them to all nodes, in each roster.
 *
 * Invariant: a node that has lost the first shard closes its bucket, and opens it again. So no
 * request of its time as the coordinator is repeated beside its successor.
 */
import type { AdminService, TierProgress, TierReply } from "@cfs/api";
import { CfsError, Periodic, Serial } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import type { Called, Team } from "@cfs/engine";
import { reportWhile, RosterTurns } from "@cfs/engine";
import type { KvState } from "@cfs/namespace";
import type { CallContext, Handlers } from "@cfs/rpc";
import type { BufferPool } from "@cfs/storage";
import type { Head } from "./bucket/catalog.ts";
import { newProgress } from "./job.ts";
import type { Job } from "./job.ts";
import { openingTier } from "./opening-tier.ts";
import { decodeSettings, encodeSettings } from "./settings.ts";
import type { BucketAddress, TierSettings } from "./settings.ts";
import type { TierAdmin } from "./tier-admin.ts";
import type * as tierCode from "./tier-code.ts";
import type { TierLead } from "./tier-lead.ts";
import type { TierNode } from "./tier-node.ts";
import type { TierPorts } from "./tier-context.ts";

export interface TierHostParts {
  readonly engine: TierPorts;
  readonly clusterId: string;
  /** When the process began, on `clock`. */
  readonly startedMs: number;
  readonly pool: BufferPool;
  /** Encrypts the state of a drill, where the drives are encrypted. */
  readonly stateKeyOf?: (directory: string) => Buffer | undefined;
  /** Where a drill may make its scratch directory. */
  readonly drivePath: () => string;
  /** For the head, so that a restore can name them. */
  readonly noticeTargets?: () => NonNullable<Head["noticeTargets"]>;
  /** The URL of an origin that has keys in common with the address. */
  readonly originAt?: (address: BucketAddress) => string | undefined;
  /** The simulator cannot wait for modules to load, and has a bucket of its own. */
  readonly code?: typeof tierCode;
  readonly clock: Clock;
  /** Default: `clock`. */
  readonly machineClock?: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

interface HostCalls {
  tierFollow(settings: TierSettings | null): Promise<void>;
  tierCheck(address: BucketAddress): Promise<void>;
}

const doubtMs = 1_000;

export class TierHost {
  readonly parts: TierHostParts;
  readonly callsOf: (node: number) => Called<HostCalls>;
  /** Changes of the settings. */
  readonly turns: RosterTurns;
  readonly #follows = new Serial();
  #known = Promise.withResolvers<void>();
  #node: TierNode | null = null;
  readonly #doubts: Periodic;
  #closing: Promise<unknown> = Promise.resolve();
  #isClosed = false;
  /** Null without a tier, and unless this node coordinates. */
  lead: TierLead | null = null;

  constructor(parts: TierHostParts) {
    const { segments, shards } = parts.engine;
    this.parts = parts;
    this.turns = new RosterTurns(shards);
    this.#doubts = new Periodic(parts, { intervalMs: doubtMs, failure: "closing the S3 tier failed" }, () =>
      this.#follows.run(() => this.#endIfRemoved()),
    );
    shards.onRoster(() => this.#beginRoster());
    this.callsOf = shards.offer<HostCalls>({
      tierFollow: (settings) => this.#follows.run(this.#follow.bind(this, settings, shards.team)),
      tierCheck: async (address) => (await import("./open-bucket.ts")).checkBucket(parts, address, parts.clusterId),
    });
    segments.readCopy = async (segment, ...range) => {
      if (this.#node === null) await this.#known.promise;
      if (this.#node === null) throw new CfsError("IO", "the S3 tier is closed");
      return this.#node.cold.readCopy(segment, ...range);
    };
  }

  #beginRoster(): void {
    const { engine, clock } = this.parts;
    if (this.#isClosed) return;
    if (this.#node !== null) this.#node.beginRoster();
    else if (engine.shards.firstReplica.state.tierSettings() !== null) engine.tier ??= openingTier(engine, clock);
    if (engine.tier !== null) this.#doubts.start();
  }

  /** A coordinator without a tier sends nothing, and this node may have missed the removal. */
  async #endIfRemoved(): Promise<void | "done"> {
    const { shards, tier } = this.parts.engine;
    if (tier === null || this.#node?.tier.team === shards.team) return "done";
    const { state, appliedIndex } = shards.firstReplica;
    const hasSeenSettings = appliedIndex > (this.#node?.tier.settings.revision ?? 0);
    if (hasSeenSettings && state.tierSettings() === null) await this.#end();
  }

  /** For the coordinator. */
  get settings(): TierSettings | null {
    return decodeSettings(this.parts.engine.shards.first.state.tierSettings());
  }

  /** Sends no request to the store, so a server also starts while the store is down. */
  async start(): Promise<void> {
    if (this.parts.engine.shards.team.isCoordinator && this.settings !== null) await this.#spread();
  }

  /** Resolves when all nodes follow the new settings. */
  async change(settings: Omit<TierSettings, "revision"> | null): Promise<void> {
    const { first } = this.turns.shards;
    const bytes = settings && encodeSettings({ ...settings, revision: first.appliedIndex });
    await first.commit(
      { type: "changeTier", changes: [{ kind: "settings", settings: bytes }] },
      "the state rejected the settings of the tier",
    );
    await this.#spread();
  }

  async #spread(): Promise<void> {
    await Promise.all(this.parts.engine.shards.team.present.map((node) => this.callsOf(node).tierFollow(this.settings)));
    this.lead?.start();
  }

  async #follow(settings: TierSettings | null, team: Team): Promise<void> {
    team.mustLast();
    if (settings === null || this.#isClosed) return this.#end();
    const { url, endpoint } = this.#node?.tier.settings ?? settings;
    if (url !== settings.url || endpoint !== settings.endpoint) this.#closeNode();
    const { TierNode, TierLead, openBucket } = this.parts.code ?? (await import("./tier-code.ts"));
    if (this.#node === null) {
      const bucket = await openBucket(this.parts, settings, settings.dataKeys);
      if (team.isOver) bucket.close();
      team.mustLast();
      this.#node = TierNode.open(this.parts, bucket, settings, () => this.#sync());
    }
    this.#known.resolve();
    team.mustLast();
    this.#node.follow(settings, team);
    if (!team.isCoordinator || this.lead !== null) return;
    const lead = (this.lead = new TierLead(this.#node));
    const end = (): void => (this.lead === lead ? this.#closeNode() : undefined);
    this.parts.engine.shards.tenures.at(0)?.over.then(end, end);
  }

  /** Its answer lets a node acknowledge writes. */
  async #sync(): Promise<void> {
    if (this.lead === null) throw new CfsError("AGAIN", "the coordinator has not opened the S3 tier yet");
    await this.lead.sets.sync();
  }

  /** Mounts wait for the next one. */
  #closeNode(): void {
    if (this.#node === null) return;
    this.#known = Promise.withResolvers();
    this.#closing = Promise.all([this.#closing, this.lead?.close(), this.#node.close()]);
    this.lead = null;
    this.#node = null;
    this.parts.engine.tier = openingTier(this.parts.engine, this.parts.clock);
  }

  async #end(): Promise<void> {
    this.#closeNode();
    this.parts.engine.tier = null;
    this.#known.resolve();
    await this.#closing;
  }

  /**
   * The sessions have ended before: a mount repeats a read without an answer, but no failed one.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([this.#doubts.close(), this.#follows.run(() => this.#end())]);
  }
}

/** Loading the AWS SDK blocks the process for a moment. At a start that costs no leadership. */
export async function loadTierEarly(parts: Pick<TierHostParts, "clock" | "random">, firstShard: KvState): Promise<void> {
  const settings = decodeSettings(firstShard.tierSettings());
  if (settings !== null) (await (await import("./open-bucket.ts")).openBucket(parts, settings)).close();
}

type TierCalls = Pick<Handlers<AdminService>, "tierStatus" | "tierSet" | "tierFlush" | "tierRemove" | "warmup" | "drill">;

export function tierHandlers(host: TierHost): TierCalls {
  const admin = async (): Promise<TierAdmin> => new (await import("./tier-admin.ts")).TierAdmin(host);
  const long =
    <Request>(work: (admin: TierAdmin, job: Job, request: Request) => Promise<void>) =>
    (request: Request, context: CallContext): AsyncIterable<TierProgress> => {
      const progress = newProgress();
      const run = async (signal: AbortSignal): Promise<void> => work(await admin(), { progress, signal }, request);
      return reportWhile(host.parts.clock, context.signal, run, () => ({ ...progress, findings: progress.findings.splice(0) }));
    };
  const status = async (): Promise<TierReply> => ({ tier: (await host.lead?.currentStatus()) ?? null });
  return {
    tierStatus: status,
    tierSet: (request) => host.turns.run(async () => (await admin()).set(request)).then(status),
    tierFlush: long((tier, job) => tier.flush(job)),
    tierRemove: long((tier, job) => host.turns.run(() => tier.remove(job))),
    warmup: long((tier, job, { path }) => tier.warmup(job, path)),
    drill: long((tier, job, { sampleCount }) => tier.drill(job, sampleCount)),
  };
}

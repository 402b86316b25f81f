/**
 * Joins an engine with its S3 tier. A server without a tier loads neither its parts nor the AWS
 * SDK.
 *
 * The coordinator reads the settings and hands them to all nodes of the epoch.
 */
import type { AdminService, TierProgress, TierReply } from "@cfs/api";
import { CfsError, Serial } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import type { Called } from "@cfs/engine";
import { reportWhile } from "@cfs/engine";
import { shardOfSegment } from "@cfs/namespace";
import type { KvState } from "@cfs/namespace";
import type { CallContext, Handlers } from "@cfs/rpc";
import type { BufferPool } from "@cfs/storage";
import { newProgress } from "./job.ts";
import type { Job } from "./job.ts";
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

export class TierHost {
  readonly parts: TierHostParts;
  readonly callsOf: (node: number) => Called<HostCalls>;
  /** Changes of the settings. */
  readonly turns: Serial = new Serial();
  readonly #follows = new Serial();
  #known = Promise.withResolvers<void>();
  #node: TierNode | null = null;
  #isClosed = false;
  /** Null without a tier, and unless this node coordinates. */
  lead: TierLead | null = null;

  constructor(parts: TierHostParts) {
    const { segments, shards } = parts.engine;
    this.parts = parts;
    this.callsOf = shards.team.offer<HostCalls>({
      tierFollow: (settings) => this.#follows.run(() => this.#follow(settings)),
      tierCheck: async (address) => (await import("./open-bucket.ts")).checkBucket(parts, address, parts.clusterId),
    });
    // The store outlives the roster, and may have the next tier already.
    if (shards.team.isOver) return;
    segments.readCopy = async (segment, ...range) => {
      // A read of a mount can outlast the roster in which it began.
      if (!shards.team.isOwn(shardOfSegment(segment.id))) throw new CfsError("AGAIN", `the shard of segment ${segment.id} has moved`);
      if (this.#node === null) await this.#known.promise;
      if (this.#node === null) throw new CfsError("IO", "the S3 tier is closed");
      return this.#node.cold.readCopy(segment, ...range);
    };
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
    const { first } = this.parts.engine.shards;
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

  async #follow(settings: TierSettings | null): Promise<void> {
    if (this.#isClosed || settings?.endpoint !== this.#node?.tier.settings.endpoint) {
      if (this.#node !== null) this.#known = Promise.withResolvers();
      const closing = [this.lead, this.#node].map(async (part) => part?.close());
      [this.lead, this.#node] = [null, null];
      await Promise.all(closing);
    }
    if (settings === null || this.#isClosed) return this.#known.resolve();
    if (this.#node === null) {
      const { TierNode, TierLead, openBucket } = this.parts.code ?? (await import("./tier-code.ts"));
      const bucket = await openBucket(this.parts, settings, settings.dataKeys);
      this.#node = TierNode.open(this.parts, bucket, settings, async () => this.lead?.sets.sync());
      if (this.parts.engine.shards.team.isCoordinator) this.lead = new TierLead(this.#node);
    } else this.#node.follow(settings);
    this.#known.resolve();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#follows.run(() => this.#follow(null));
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

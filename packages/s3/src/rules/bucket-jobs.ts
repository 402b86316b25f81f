/**
 * The background work of a gateway: it looks for buckets with lifecycle rules or notifications, and
 * runs a job for each. A job that fails begins again at the next look.
 */
import { CfsError, isDefect, Periodic, RecentMap } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import type { S3Caller } from "../auth/caller.ts";
import { notificationSetting, sendNotifications } from "../events/notifications.ts";
import type { Webhooks } from "../events/notifications.ts";
import { isBucketName } from "../store/store.ts";
import type { Bucket, Store } from "../store/store.ts";
import { superuser } from "../store/walk.ts";
import { storedName } from "../store/xattrs.ts";
import { lifecycleSetting, sweepBucket } from "./lifecycle.ts";

export type Root = Pick<S3Caller, "vfs" | "root">;

export interface Background {
  /** The directories that hold buckets: one, and one for each tenant. */
  roots(): Promise<readonly Root[]>;
  readonly webhooks: Webhooks | null;
  /** The time between two looks. The default is 10 s. */
  readonly lookMs?: number;
}

export interface BucketJobsParts {
  readonly store: Store;
  readonly background: Background;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly region: string;
}

/** Each sender asks the server for events once a second. */
const sendersMax = 256;
const sweepsMax = 4;
/** A job that keeps failing is in the log only so often. */
const warnEveryMs = 600_000;

export class BucketJobs {
  readonly #parts: BucketJobsParts;
  readonly #stop: AbortController = new AbortController();
  readonly #looks: Periodic;
  readonly #sweeps: Map<string, Promise<void>> = new Map();
  readonly #senders: Map<string, Promise<void>> = new Map();
  readonly #warnedMs: RecentMap<string, number> = new RecentMap(4 * sendersMax);
  #laneCount = 0;

  constructor(parts: BucketJobsParts) {
    this.#parts = parts;
    const options = { intervalMs: parts.background.lookMs ?? 10_000, failure: "the gateway could not look for the rules of buckets" };
    this.#looks = new Periodic(parts, options, () => this.#look());
    this.#looks.start(0);
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.#looks.close();
    await Promise.all([...this.#sweeps.values(), ...this.#senders.values()]);
  }

  async #look(): Promise<void> {
    const { background } = this.#parts;
    const { signal } = this.#stop;
    const waiting: Bucket[] = [];
    for (const root of await background.roots()) {
      waiting.push(...(await this.#bucketsWith(root, lifecycleSetting.name)));
      if (background.webhooks === null) continue;
      for (const bucket of await this.#bucketsWith(root, notificationSetting.name)) await this.#startSenders(bucket, background.webhooks);
    }
    // One long sweep must hold up neither the others nor the next look.
    for (let count = this.#sweeps.size; count < sweepsMax && waiting.length > 0; count++) {
      const lane = async (): Promise<void> => {
        for (let bucket = waiting.pop(); bucket !== undefined && !signal.aborted; bucket = waiting.pop())
          await this.#guarded(bucket, "lifecycle", (each) => sweepBucket({ ...this.#parts, signal }, each));
      };
      this.#start(this.#sweeps, String(this.#laneCount++), lane);
    }
  }

  async #startSenders(bucket: Bucket, webhooks: Webhooks): Promise<void> {
    const parts = { ...this.#parts, ...webhooks, signal: this.#stop.signal };
    await this.#guarded(bucket, "notifications", async () => {
      for (const { target } of (await notificationSetting.read(bucket))?.value ?? []) {
        const name = `${bucket.ino} ${target}`;
        if (this.#senders.has(name) || !webhooks.targets.has(target)) continue;
        if (this.#senders.size >= sendersMax) throw new CfsError("AGAIN", `this gateway has ${sendersMax} senders already; add a gateway`);
        this.#start(this.#senders, name, () => this.#guarded(bucket, `target ${target}`, () => sendNotifications(parts, bucket, target)));
      }
    });
  }

  #start(running: Map<string, Promise<void>>, name: string, job: () => Promise<void>): void {
    running.set(
      name,
      job().finally(() => running.delete(name)),
    );
  }

  async #guarded(bucket: Bucket, job: string, work: (bucket: Bucket) => Promise<void>): Promise<void> {
    const { clock, logger } = this.#parts;
    try {
      await work(bucket);
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      const name = `${bucket.ino} ${job}`;
      if (this.#stop.signal.aborted || clock.monotonicMs() < (this.#warnedMs.get(name) ?? -Infinity) + warnEveryMs) return;
      this.#warnedMs.set(name, clock.monotonicMs());
      logger.warn("a job of a bucket has failed, and will be repeated", { bucket: bucket.name, job, reason: CfsError.from(reason).text });
    }
  }

  async #bucketsWith({ vfs, root }: Root, setting: string): Promise<Bucket[]> {
    const buckets: Bucket[] = [];
    for (let from: string | null = ""; from !== null;) {
      const page = await vfs.sorted.page(root, { from, limit: 1024, xattrName: storedName(setting) }, superuser);
      for (const { name, attributes, xattr } of page.entries)
        if (xattr !== null && attributes.kind === "directory" && isBucketName(name))
          buckets.push({ store: this.#parts.store, vfs, name, ino: attributes.ino, attributes, caller: superuser, tenant: null });
      from = page.next;
    }
    return buckets;
  }
}

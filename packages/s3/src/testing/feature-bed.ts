/** A test gateway with the bucket `box` of user 1000, a clock that can jump, and short calls. */
import { S3, type S3ClientConfig } from "@aws-sdk/client-s3";
import { type Clock, type InodeNumber, type Name, systemClock } from "@cfs/core";
import { constants } from "node:fs";
import { s3Service } from "../operations.ts";
import type { Background } from "../rules/bucket-jobs.ts";
import { type Bucket as StoreBucket, Store } from "../store/store.ts";
import { findEntry, superuser } from "../store/walk.ts";
import { TestGateway, type TestUser } from "./test-gateway.ts";

export const Bucket = "box";

/** The code of the error, or "ok". */
export function outcome(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "ok",
    (reason: unknown) => (reason as Error).name,
  );
}

export class FeatureBed {
  readonly gateway: TestGateway;
  readonly s3: S3;
  readonly #clients: S3[] = [];

  constructor(gateway: TestGateway) {
    this.gateway = gateway;
    this.s3 = this.as({});
  }

  static async start(kind: "plain" | "versions" | "lock" = "plain"): Promise<FeatureBed> {
    const bed = new FeatureBed(await TestGateway.start());
    bed.gateway.memory.raiseRules();
    await bed.s3.createBucket({ Bucket, ...(kind === "lock" && { ObjectLockEnabledForBucket: true }) });
    if (kind === "versions") await bed.setVersioning("Enabled");
    return bed;
  }

  /** A second gateway on the same files. */
  async another(options: { background?: Omit<Background, "roots">; aheadMs?: number } = {}): Promise<FeatureBed> {
    const started = Promise.withResolvers<TestGateway>();
    const roots = async () => [await started.promise];
    const background = options.background && { ...options.background, roots };
    const clock = clockAhead(options.aheadMs ?? 0);
    started.resolve(await this.gateway.another({ service: (parts) => s3Service({ ...parts, clock, ...(background && { background }) }) }));
    return new FeatureBed(await started.promise);
  }

  as(user: TestUser): S3 {
    const { endpoint } = this.gateway;
    const config: S3ClientConfig = {
      endpoint,
      region: "us-east-1",
      credentials: this.gateway.addKey(user),
      forcePathStyle: true,
      maxAttempts: 1,
    };
    this.#clients.push(new S3(config));
    return this.#clients.at(-1) as S3;
  }

  async setVersioning(Status: "Enabled" | "Suspended"): Promise<void> {
    await this.s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status } });
  }

  /** Returns the id of the version. */
  async put(Key: string, Body: string): Promise<string> {
    return (await this.s3.putObject({ Bucket, Key, Body })).VersionId ?? "null";
  }

  /** The text, or the code of the error. */
  get(Key: string, VersionId?: string, s3: S3 = this.s3): Promise<string> {
    return s3.getObject({ Bucket, Key, VersionId }).then(
      ({ Body }) => Body?.transformToString() ?? "",
      (reason: unknown) => (reason as Error).name,
    );
  }

  /** Each version as "KEY=TEXT", with a star for the latest. Delete markers come last. */
  async versions(): Promise<string[]> {
    const { Versions = [], DeleteMarkers = [] } = await this.s3.listObjectVersions({ Bucket });
    const star = (isLatest?: boolean): string => (isLatest === true ? "*" : "");
    const texts = Versions.map(async ({ Key = "", VersionId, IsLatest }) => `${Key}=${await this.get(Key, VersionId)}${star(IsLatest)}`);
    return [...(await Promise.all(texts)), ...DeleteMarkers.map(({ Key, IsLatest }) => `${Key} deleted${star(IsLatest)}`)];
  }

  bucket(name: string = Bucket): Promise<StoreBucket> {
    return new Store().bucket(this.gateway.callerOf({ uid: 0 }), name);
  }

  /** The inode of a path in the bucket. */
  async find(path: string): Promise<InodeNumber | null> {
    let ino: InodeNumber | null = (await this.bucket()).ino;
    for (const name of path.split("/")) ino = ino && ((await findEntry(this.gateway.vfs, ino, name as Name, superuser))?.ino ?? null);
    return ino;
  }

  /** As a program of user 1000 on a mount does it: in place. */
  async writeFile(name: string, text: string): Promise<void> {
    const { vfs, user } = this.gateway.callerOf({});
    const node = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;
    const ino = (await this.find(name)) ?? (await vfs.makeNode((await this.bucket()).ino, name as Name, node, user)).attributes.ino;
    const { handle } = await vfs.open(ino, constants.O_WRONLY | constants.O_TRUNC, user);
    await vfs.write(handle, 0, Buffer.from(text), { killSetId: false, fromPageCache: false });
    await vfs.release(handle);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const client of this.#clients) client.destroy();
    await this.gateway[Symbol.asyncDispose]();
  }
}

export function clockAhead(aheadMs: number): Clock {
  const real = systemClock();
  return {
    wallTime: () => ({ sec: real.wallTime().sec + Math.round(aheadMs / 1000), nsec: 0 }),
    monotonicMs: () => real.monotonicMs(),
    after: (delayMs, callback) => real.after(delayMs, callback),
  };
}

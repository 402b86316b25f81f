/** A test gateway with named keys, and the files of its objects as a mount sees them. */
import { randomBytes } from "node:crypto";
import { constants } from "node:fs";
import { type InodeNumber, silentLogger, systemRandom } from "@cfs/core";
import type { DriveState } from "../buckets/encryption.ts";
import type { NamedKey } from "../encryption/object-keys.ts";
import { s3Service } from "../operations.ts";
import { sweepBucket } from "../rules/lifecycle.ts";
import { dayMs } from "../store/times.ts";
import { superuser } from "../store/walk.ts";
import { Bucket, clockAhead, FeatureBed } from "./feature-bed.ts";
import { TestGateway } from "./test-gateway.ts";

export { Bucket, outcome } from "./feature-bed.ts";

export function namedKey(name: string, tenant = ""): NamedKey {
  return { name, tenant, isDisabled: false, versions: [{ id: randomBytes(8).toString("hex"), secret: randomBytes(32).toString("hex") }] };
}

export class KeyedBed extends FeatureBed {
  /** What the cluster reports. */
  cluster: { namedKeys: NamedKey[] | null; encryption: DriveState } = { namedKeys: null, encryption: "plain" };

  static override async start(kind: "plain" | "versions" | "lock" = "plain"): Promise<KeyedBed> {
    const cluster = { namedKeys: [namedKey("one"), namedKey("two")], encryption: "plain" as const, refresh: () => Promise.resolve() };
    const bed = new KeyedBed(await TestGateway.start({ service: (parts) => s3Service({ ...parts, kms: cluster, drives: cluster }) }));
    bed.cluster = cluster;
    bed.gateway.memory.raiseRules();
    await bed.s3.createBucket({ Bucket, ...(kind === "lock" && { ObjectLockEnabledForBucket: true }) });
    if (kind === "versions") await bed.setVersioning("Enabled");
    return bed;
  }

  /** The bytes of the file, and the text of all its extended attributes. */
  async stored(path: string): Promise<{ readonly bytes: Buffer; readonly xattrs: string }> {
    const [{ vfs }, ino] = [this.gateway, (await this.find(path)) as InodeNumber];
    const { handle } = await vfs.open(ino, constants.O_RDONLY, superuser);
    const read = await vfs.read(handle, 0, 1 << 20);
    const bytes = Buffer.concat(read.parts);
    read.release();
    await vfs.release(handle);
    const values = await Promise.all((await vfs.listXattr(ino, superuser)).map(async (name) => vfs.getXattr(ino, name)));
    return { bytes, xattrs: Buffer.concat(values).toString() };
  }

  /** Writes in place, and moves the mtime by so many seconds from where it was. */
  async edit(path: string, offsetBytes: number, bytes: Uint8Array, laterSec = 1): Promise<void> {
    const [{ vfs }, ino] = [this.gateway, (await this.find(path)) as InodeNumber];
    const { mtime } = (await vfs.getAttributes(ino, false)).attributes;
    const { handle } = await vfs.open(ino, constants.O_WRONLY, superuser);
    await vfs.write(handle, offsetBytes, bytes, { killSetId: false, fromPageCache: false });
    await vfs.release(handle);
    await vfs.setAttributes(ino, { mtime: { ...mtime, sec: mtime.sec + laterSec } }, superuser);
  }

  /** Applies the lifecycle rules. */
  async sweep(aheadDays: number): Promise<void> {
    const { signal } = new AbortController();
    await sweepBucket({ clock: clockAhead(aheadDays * dayMs), random: systemRandom(), logger: silentLogger, signal }, await this.bucket());
  }
}

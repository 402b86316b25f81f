/**
 * One piece of the work of write-back: what it sees of the origin, and how it records a step.
 *
 * Invariant: it ends with its roster. So a server that has lost the shard begins no request.
 */
import { unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Shards } from "@cfs/engine";
import { originMarkOf, shardOf } from "@cfs/namespace";
import type { Inode, KvState, Moment, OwnKey, UnsentInode, WriteBackStep } from "@cfs/namespace";
import type { ByteBudget } from "@cfs/storage";
import type { BucketWrites, OriginBucket } from "../bucket.ts";
import type { Demand } from "../demand.ts";
import type { DirectoryChanges } from "../directory-changes.ts";
import type { DirectoryLooks } from "../directory-looks.ts";
import { changeOriginIn } from "../origin-node.ts";
import type { Marked, OriginNode } from "../origin-node.ts";
import { partsOfUrl } from "../settings.ts";
import type { OriginSetting } from "../settings.ts";
import type { Claims } from "./claims.ts";
import type { Writers } from "./writers.ts";

export interface WriteBackParts {
  readonly node: OriginNode;
  readonly changes: DirectoryChanges;
  readonly looks: DirectoryLooks;
  readonly claims: Claims;
  readonly writers: Writers;
  readonly demand: Demand;
  /** For the bytes on their way to all buckets. */
  readonly budget: ByteBudget;
  /** The frozen copies that uploads of this node use. */
  readonly copies: Set<InodeNumber>;
}

export class Errand {
  readonly parts: WriteBackParts;
  readonly setting: OriginSetting;
  readonly bucket: OriginBucket;
  /** The errand sees all changes up to this one. */
  readonly serial: number;
  readonly #shards: Shards;

  constructor(parts: WriteBackParts, setting: OriginSetting, bucket: OriginBucket) {
    this.parts = parts;
    this.setting = setting;
    this.bucket = bucket;
    this.#shards = parts.node.shardsWith(setting.root);
    this.serial = this.state.origins.sums(setting.id).serial;
  }

  get state(): KvState {
    this.#shards.team.mustLast();
    return this.#shards.ofInode(this.setting.root).state;
  }

  /** For one request. */
  get writes(): BucketWrites {
    this.#shards.team.mustLast();
    return this.bucket.writes;
  }

  get time(): Moment {
    return this.parts.node.parts.clock.wallTime();
  }

  marked(ino: InodeNumber | 0): Marked | null {
    const inode = ino === 0 ? null : this.state.inode(ino);
    const mark = inode && originMarkOf(this.state, inode);
    return inode && mark && { inode, mark };
  }

  entry(ino: InodeNumber): UnsentInode | null {
    return this.state.origins.unsent.inode(this.setting.id, ino);
  }

  own(key: string): OwnKey | null {
    return this.state.origins.unsent.key(this.setting.id, key);
  }

  isHeld(key: string): boolean {
    return this.state.origins.unsent.isHeld(this.setting.id, key);
  }

  isInDoubt(key: string, etag: string): boolean {
    return this.state.origins.unsent.doubtEndMs(this.setting.id, key, etag) !== null;
  }

  /** What has the path of the key now, of any kind. */
  inodeAt(key: string): Inode | null {
    const { state, setting } = this;
    let ino: InodeNumber | undefined = setting.root;
    for (const name of key.slice(partsOfUrl(setting.url).prefix.length).split("/"))
      if (name !== "" && ino !== undefined) ino = state.dirent(ino, name as Name)?.ino;
    return ino === undefined ? null : state.inode(ino);
  }

  /** False if a program has changed what the step is about. The records of `endedKeys` may end. */
  async take(step: WriteBackStep, endedKeys: readonly string[] = []): Promise<boolean> {
    const [shards, { id, root }] = [this.#shards, this.setting];
    shards.team.mustLast();
    for (const key of endedKeys) this.parts.node.fences.note(id, key);
    return (await unless(["BUSY"], () => changeOriginIn(shards, shardOf(root, shards.count), { kind: "step", id, step }))) !== null;
  }
}

/**
 * Finds the `user.cfs.tier` that applies now, from a file upwards. It remembers directories, so one
 * lookup serves one batch of work. Where several policies meet, `flash` wins, and then `s3`.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { live, policyName, policyOf } from "@cfs/namespace";
import type { Inode, TierPolicy } from "@cfs/namespace";
import { usersOf } from "../data/segment-ages.ts";
import type { TierPorts } from "../tier-context.ts";

const knownMax = 16_384;
/** Damage can close a circle of directories. */
const depthMax = 100_000;

function stronger(one: TierPolicy, other: TierPolicy): TierPolicy {
  return one === "flash" || other === "auto" ? one : other;
}

export class PolicyLookup {
  readonly #engine: Pick<TierPorts, "shards" | "views">;
  readonly #known = new Map<InodeNumber, TierPolicy>();

  constructor(engine: Pick<TierPorts, "shards" | "views">) {
    this.#engine = engine;
  }

  /** Of a shard of this node. Only live files count. */
  async ofSegment(id: SegmentId): Promise<TierPolicy> {
    const { state } = this.#engine.shards.ofSegment(id);
    const segment = state.segment(id);
    let policy: TierPolicy = "auto";
    for await (const { ino, cut } of segment === null ? [] : usersOf(state, segment)) {
      if (cut === live) policy = stronger(policy, await this.ofInode(ino));
      if (policy === "flash") break;
    }
    return policy;
  }

  async ofInode(ino: InodeNumber): Promise<TierPolicy> {
    const inode = await this.#inode(ino);
    if (inode?.kind !== "file") return this.#ofDirectory(ino);
    const own = await this.#own(inode);
    if (own !== null) return own;
    let policy = await this.#ofDirectory(inode.home?.parent ?? 0);
    for (const { directory } of inode.links?.places ?? []) policy = stronger(policy, await this.#ofDirectory(directory));
    return policy;
  }

  async #ofDirectory(first: InodeNumber | 0): Promise<TierPolicy> {
    const way: InodeNumber[] = [];
    let found: TierPolicy | null = null;
    for (let at = first; at !== 0 && found === null && way.length < depthMax;) {
      const inode: Inode | null = this.#known.has(at) ? null : await this.#inode(at);
      found = this.#known.get(at) ?? (inode && (await this.#own(inode)));
      way.push(at);
      at = at === rootInode ? 0 : (inode?.parent ?? 0);
    }
    if (this.#known.size > knownMax) this.#known.clear();
    for (const ino of way) this.#known.set(ino, found ?? "auto");
    return found ?? "auto";
  }

  async #inode(ino: InodeNumber): Promise<Inode | null> {
    const { shards, views } = this.#engine;
    return shards.hasInode(ino) ? shards.ofInode(ino).state.inode(ino) : views.inode(live, ino);
  }

  async #own({ ino, xattrNames }: Inode): Promise<TierPolicy | null> {
    return xattrNames.includes(policyName)
      ? policyOf(Buffer.from((await this.#engine.views.xattrText(live, ino, policyName)) ?? ""))
      : null;
  }
}

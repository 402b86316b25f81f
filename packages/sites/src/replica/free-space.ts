/**
 * Whether something fits, before the merge begins with it. Else each try would take the last free
 * bytes from local programs, or fetch a large file in vain.
 */
import { formatBytes, formatCount, shownText } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { accountName, isUnlisted, limitInForce, measures, noAmount, shownAllocatedBytes } from "@cfs/namespace";
import type { Amount, Inode, QuotaReport } from "@cfs/namespace";
import { pagesOf } from "@cfs/vfs";
import type { TreeSource } from "@cfs/vfs";
import { nullOn } from "./contents.ts";
import type { Node } from "./item-format.ts";
import type { ReplicaPorts } from "./ports.ts";
import { Refusal } from "./refusals.ts";

/** A link or a rename. */
export interface Move {
  readonly inode: Inode;
  /** The directory that it leaves, or the inode itself for a link. */
  readonly from: InodeNumber;
  readonly to: InodeNumber;
  /** It loses its name to the inode. */
  readonly victim?: Inode | undefined;
}

export function mustFitQuotas({ clock }: ReplicaPorts, quotas: readonly QuotaReport[], need: Amount, freed: Amount = noAmount): void {
  for (const quota of quotas) {
    for (const measure of measures) {
      const free = limitInForce(quota, measure, clock.wallTime().sec) - quota.used[measure];
      // The servers let nothing into a quota that is overdrawn.
      if (need[measure] === 0 || (free >= 0 && need[measure] <= free + freed[measure])) continue;
      const shown = (count: number): string => (measure === "bytes" ? formatBytes(count) : `${formatCount(count)} inodes`);
      const name = quota.kind === "directory" ? shownText(Buffer.from(quota.path, "latin1").toString()) : accountName(quota);
      throw new Refusal("QUOTA", `it needs ${shown(need[measure])}, and the quota of ${name} has ${shown(Math.max(0, free))} free`);
    }
  }
}

/** For a new file in the directory. `owners` is null if the file stays that of root. */
export async function mustFit(ports: ReplicaPorts, directory: InodeNumber, bytes: number, owners: Node | null): Promise<void> {
  const accounts = owners && ([{ kind: "user", id: owners.uid } as const, { kind: "group", id: owners.gid } as const] as const);
  mustFitQuotas(ports, await ports.vfs.quotas.reports(directory, accounts ?? []), { bytes, inodes: 0 });
  const { blocksAvailable, blockSizeBytes } = await ports.vfs.statistics();
  const freeBytes = blocksAvailable * blockSizeBytes;
  if (bytes <= freeBytes) return;
  // A write of a program would drive old files out of the trash. A later try finds their space.
  await ports.cluster.shrinkTrash(bytes - freeBytes);
  throw new Refusal("NO_SPACE", `it needs ${formatBytes(bytes)}, and the site has ${formatBytes(freeBytes)} free`);
}

/** The quotas around `to` that are not around `from`. */
export async function enteredQuotas({ vfs }: ReplicaPorts, from: InodeNumber, to: InodeNumber): Promise<QuotaReport[]> {
  const left = await vfs.quotas.reports(from);
  return (await vfs.quotas.reports(to)).filter(({ id }) => !left.some((one) => one.id === id));
}

export function freedBy(victim: Inode | undefined): Amount {
  return victim?.nlink === 1 ? { bytes: victim.allocatedBytes, inodes: 1 } : noAmount;
}

async function amountOf(tree: TreeSource, inode: Inode): Promise<Amount> {
  let bytes = shownAllocatedBytes(inode);
  let inodes = 1;
  for await (const entries of inode.kind === "directory" && !isUnlisted(inode) ? pagesOf(tree, inode, false) : []) {
    for (const entry of entries) {
      const below = await amountOf(tree, entry.inode);
      bytes += below.bytes;
      inodes += below.inodes;
    }
  }
  return { bytes, inodes };
}

/**
 * The other site has no border where this one has, so its moves and links must cross. A copy, as
 * `mv` makes it, would break hard links and lose the changes of this site.
 */
export async function acrossBorders(ports: ReplicaPorts, move: Move, change: (crossesBorders: boolean) => Promise<void>): Promise<void> {
  if ((await change(false).catch(nullOn("CROSS_DEVICE"))) !== null) return;
  const quotas = await enteredQuotas(ports, move.from, move.to);
  if (quotas.length > 0) {
    const { liveTree } = ports.vfs;
    mustFitQuotas(ports, quotas, await amountOf(liveTree, await liveTree.existing(move.inode.ino)), freedBy(move.victim));
  }
  await change(true);
}

/** Less than a twentieth is free. */
export async function isNearlyFull({ vfs }: ReplicaPorts): Promise<boolean> {
  const { blocks, blocksAvailable } = await vfs.statistics();
  return 20 * blocksAvailable < blocks;
}

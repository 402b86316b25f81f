/**
 * What the index keeps of an inode.
 *
 * Invariant: the work for one file is bounded. So `stored` and `tier` of a large file come from
 * samples that are spread over it.
 */
import { accessAclName, fileKinds, isBacked, regionBytes, shownAllocatedBytes } from "@cfs/namespace";
import type { Extent, Inode, KvState } from "@cfs/namespace";
import { longAcl, tiers } from "./protocol.ts";
import type { Facts } from "./protocol.ts";

type Content = Pick<KvState, "findRegions" | "region" | "segment" | "xattr">;
type Tier = (typeof tiers)[number];

const samplesMax = 16;
/** 32 entries. A page of such directories still fits into a call between nodes. */
const aclBytesMax = 260;
/** The years 1 and 9999, which every reader of Parquet can show. */
const [firstSec, lastSec] = [-62_135_596_800, 253_402_300_799];

const microseconds = (sec: number, nsec: number): number => Math.min(Math.max(sec, firstSec), lastSec) * 1e6 + Math.floor(nsec / 1e3);

function sampledExtents(state: Content, { ino, sizeBytes, allocatedBytes }: Inode): Extent[] {
  const count = Math.ceil(Math.max(sizeBytes, allocatedBytes) / regionBytes);
  const stride = Math.ceil(count / samplesMax);
  const extents: Extent[] = [];
  for (let begin = 0; begin < count; begin += stride) {
    const [index] = count === 1 ? [0] : state.findRegions(ino, { begin, end: begin + stride, countMax: 1, isBackward: false });
    const all = index === undefined ? [] : (state.region(ino, index)?.extents ?? []);
    const step = Math.ceil(all.length / samplesMax);
    extents.push(...all.filter((_, at) => at % step === 0));
  }
  return extents;
}

/** `isPacked` false: some data is still in the journal, so it will soon take less space. */
function placeOf(state: Content, inode: Inode): { storedBytes: number; tier: Tier; isPacked: boolean; work: number } {
  // No event tells of a fill or an eviction, so the cached bytes would never be right.
  if (isBacked(inode)) return { storedBytes: 0, tier: inode.sizeBytes === 0 ? null : "s3", isPacked: true, work: 0 };
  const { allocatedBytes } = inode;
  const extents = inode.hasExtents ? sampledExtents(state, inode) : [];
  const found = new Set<Tier>();
  let [rawBytes, storedBytes] = [0, 0];
  for (const { source, lengthBytes } of extents) {
    const segment = source.kind === "chunk" ? state.segment(source.segment) : null;
    const chunk = source.kind === "chunk" ? segment?.chunks[source.chunkIndex] : undefined;
    rawBytes += lengthBytes;
    storedBytes += chunk === undefined ? lengthBytes : (lengthBytes * chunk.storedBytes) / chunk.rawBytes;
    found.add(segment?.copy === undefined ? "drives" : segment.places.length === 0 ? "s3" : "both");
  }
  const [first = allocatedBytes === 0 ? null : "drives"] = found;
  return {
    storedBytes: rawBytes === 0 ? allocatedBytes : Math.round((allocatedBytes * storedBytes) / rawBytes),
    tier: found.size > 1 ? "mixed" : first,
    isPacked: extents.every(({ source }) => source.kind !== "log"),
    work: extents.length,
  };
}

/** Leaves out an inode without a name. Returns about how many records it has read. */
export function addFacts({ numbers, acls }: Facts, state: Content, inode: Inode): number {
  if (inode.nlink === 0) return 0;
  const { ino, kind, sizeBytes, uid, gid, mode, nlink } = inode;
  const { storedBytes, tier, isPacked, work } = placeOf(state, inode);
  numbers.push(ino, fileKinds.indexOf(kind), sizeBytes, shownAllocatedBytes(inode), storedBytes, uid, gid, mode, nlink);
  numbers.push(microseconds(inode.atimeSec, inode.atimeNsec), microseconds(inode.mtimeSec, inode.mtimeNsec));
  numbers.push(microseconds(inode.ctimeSec, inode.ctimeNsec), tiers.indexOf(tier), Number(isPacked));
  const acl = kind === "directory" && inode.xattrNames.includes(accessAclName) ? state.xattr(ino, accessAclName) : null;
  if (acl !== null) acls.push([ino, acl.length > aclBytesMax ? longAcl : Buffer.from(acl).toString("hex")]);
  return work;
}

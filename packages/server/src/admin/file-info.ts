/**
 * `cfs info` on the coordinator: joins the layout of a file with the state of servers and drives.
 */
import type { FileDrive, FileInfoReply, FileInfoRequest, Losses, ShardReplica } from "@cfs/api";
import type { ClusterDrives, ClusterNodes, NodeReports, ReplicaOverview } from "@cfs/cluster";
import { CfsError, rootInode, shownInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { directoryAt, failureDomains, lowerOf, shownName } from "@cfs/engine";
import type { FileLayout, FileLayouts, Ports, Replicas } from "@cfs/engine";
import { live, shardOf } from "@cfs/namespace";
import type { Tolerance } from "@cfs/storage";
import type { NodeStatus } from "./node-status.ts";
import { domainLabelOf } from "./storage-report.ts";

export interface FileInfoParts {
  readonly engine: Ports<"shards" | "table" | "segments" | "views" | "snapshots">;
  readonly layouts: FileLayouts;
  readonly drives: ClusterDrives;
  readonly nodes: ClusterNodes;
  readonly reports: NodeReports;
  readonly status: NodeStatus;
  readonly keeper: ReplicaOverview;
  readonly replicas: Pick<Replicas, "voters">;
  readonly isUp: (node: number) => boolean;
}

const unreadable: Tolerance = { drives: -1, nodes: -1, domains: -1 };

const lossesOf = ({ drives, nodes, domains }: Tolerance): Losses => ({ drives, servers: nodes, domains });

/**
 * How many drives can be lost while a shard keeps its majority. `copies` has one entry for each
 * voter: on how many drives it has the state, or 0 if it cannot vote now.
 */
export function spareDrivesOf(copies: readonly number[]): number {
  const working = copies.filter((count) => count > 0).toSorted((one, other) => one - other);
  const toLose = working.length - Math.floor(copies.length / 2);
  return Math.max(0, working.slice(0, Math.max(0, toLose)).reduce((sum, count) => sum + count, 0) - 1);
}

async function find({ views }: Ports<"views">, text: string): Promise<{ path: string; ino: InodeNumber; directory: InodeNumber }> {
  await views.lookAlong(
    Buffer.from(text)
      .toString("latin1")
      .split("/")
      .filter((part) => part !== "") as Name[],
  );
  const [, above = text, last = ""] = /^(.*\/)([^/]+)$/s.exec(text) ?? [];
  const name = Buffer.from(last).toString("latin1") as Name;
  const isPlain = !["", ".", ".."].includes(name) && name.length <= 255 && !name.includes("\0");
  const parent = isPlain ? await directoryAt(views, live, above) : null;
  const dirent = parent && (await views.dirent(live, parent.root, name));
  if (parent !== null && dirent !== null && dirent.kind !== "directory")
    return { path: `${parent.root === rootInode ? "" : parent.path}/${name}`, ino: dirent.ino, directory: parent.root };
  // This also says what is wrong with any other path.
  const { root, path } = await directoryAt(views, live, text);
  return { path, ino: root, directory: root };
}

type CopyParts = Pick<FileInfoParts, "reports" | "isUp" | "nodes" | "replicas"> & { readonly keeper: Pick<ReplicaOverview, "shards"> };

/** Of journal and state. */
function copiesOf({ reports, isUp }: CopyParts, node: number): number {
  const report = isUp(node) && reports.nodes.includes(node) ? reports.of(node) : null;
  return report === null ? 0 : Math.min(report.stateCopies, report.journalCopies ?? Infinity);
}

/** How many drives may fail, if the fragments alone survive `data`. */
export function drivesSurvived(parts: CopyParts, data: Tolerance): number {
  const { reports } = parts;
  // The drive with the only copy takes all fragments of its server along.
  const hasLoneCopy = reports.nodes.some((node) => copiesOf(parts, node) === 1 && (reports.of(node)?.drives.length ?? 0) > 1);
  return Math.min(data.drives, metadataTolerance(parts).drives, hasLoneCopy ? data.nodes : Infinity);
}

/** A shard without a majority stops all others, so all of them count for each file. */
function metadataTolerance(parts: CopyParts): Tolerance {
  const { lagging, spareVoters } = parts.nodes;
  const voterSets = [parts.replicas.voters, ...parts.keeper.shards.map(({ voters }) => voters)];
  const drives = voterSets.map((voters) => spareDrivesOf(voters.map((node) => (lagging.includes(node) ? 0 : copiesOf(parts, node)))));
  return { drives: Math.min(...drives), nodes: Math.max(0, spareVoters.nodes), domains: Math.max(0, spareVoters.domains) };
}

function survivedBy(parts: FileInfoParts, layout: FileLayout, metadata: Tolerance): Tolerance {
  const { protection } = parts.status;
  const isWhole = layout.inode.kind !== "file" || layout.endBytes - layout.beginBytes === layout.inode.sizeBytes;
  const limits = [layout.tolerance ?? metadata];
  // After a change of the voters, one server can have the only copy of a payload.
  if (protection.exposedLogBytes > 0 && layout.bytes.journalBytes > 0) limits.push(lonePayload(parts));
  // What all files survive, the rest of this one does too.
  if (!isWhole) limits.push(protection.isCurrent ? protection : { drives: 0, nodes: 0, domains: 0 });
  return layout.bytes.unreadableBytes > 0 ? unreadable : limits.reduce((one, other) => lowerOf(one, other), metadata);
}

export function lonePayload(parts: CopyParts): Tolerance {
  const copies = parts.reports.nodes.map((node) => copiesOf(parts, node));
  return { drives: Math.max(0, Math.min(...copies) - 1), nodes: 0, domains: 0 };
}

function replicasOf(parts: FileInfoParts, shard: number, domains: ReadonlyMap<number, string>): ShardReplica[] {
  const { voters = parts.replicas.voters, learners = [] } = parts.keeper.shards.find((one) => one.shard === shard) ?? {};
  const owner = parts.engine.shards.team.ownerOf(shard);
  return [...voters, ...learners]
    .toSorted((one, other) => one - other)
    .map((node) => ({
      node,
      domain: domains.get(node) ?? "",
      role: node === owner ? "serves" : voters.includes(node) ? "votes" : "learns",
      isUp: parts.isUp(node),
      copies: copiesOf(parts, node),
    }));
}

function placesOf(parts: FileInfoParts, layout: FileLayout, readable: readonly number[]): Pick<FileInfoReply, "drives" | "segments"> {
  const { records, nodes } = parts.engine.table;
  const [members, domains] = [new Map(parts.drives.members.map((one) => [one.index, one])), failureDomains(nodes)];
  const nodeOf = (index: number): number => records[index]?.node ?? 0;
  const loads = layout.drives.toSorted((one, other) => nodeOf(one.index) - nodeOf(other.index) || one.index - other.index);
  const drives = loads.map(({ index, fragments, bytes }): FileDrive => {
    const [{ driveId = "", path = "" } = {}, node] = [members.get(index), nodeOf(index)];
    return { driveId, path, node, domain: domains.get(node) ?? "", isReadable: readable.includes(index), fragments, bytes };
  });
  const segments = layout.segments.map(({ k, m, drives: own, ...rest }) => ({
    ...rest,
    dataFragments: k,
    parityFragments: m,
    drives: own.map((drive) => loads.findIndex(({ index }) => index === drive)),
  }));
  return { drives, segments };
}

export async function fileInfo(parts: FileInfoParts, request: FileInfoRequest): Promise<FileInfoReply> {
  const { engine, status } = parts;
  const { snapshots, segments: store, shards } = engine;
  const flushing = (async () => snapshots.flushMounts())().catch((reason: unknown) => {
    if (CfsError.from(reason).code !== "NOT_SUPPORTED") throw reason;
    throw new CfsError("NOT_SUPPORTED", "not all servers know this command", { details: { next: "upgrade all servers, and start them" } });
  });
  const [unflushed] = await Promise.all([flushing, status.refresh()]);
  const { path, ino, directory } = await find(engine, request.path);
  const snapshot = (await snapshots.showing(directory)).at(-1);
  const readable = store.table.map(({ index }) => index).filter((index) => store.isHere(index));
  const layout = await parts.layouts.of({ ino, offsetBytes: request.offsetBytes, cut: snapshot?.cut ?? null, readable });
  const { inode, bytes, beginBytes, endBytes, snapshotBytes } = layout;
  const [metadata, shard] = [metadataTolerance(parts), shardOf(ino, shards.count)];
  const { journalBytes, drivesBytes, bucketOnlyBytes, unreadableBytes, reservedBytes } = bytes;
  const usedBytes = inode.inlineBytes + journalBytes + drivesBytes + bucketOnlyBytes + unreadableBytes + reservedBytes;
  const restBytes = Math.max(0, endBytes - beginBytes - usedBytes);
  const unfetchedBytes = layout.hasOrigin === true ? restBytes : 0;
  return {
    path: shownName(path),
    type: inode.kind,
    inode: shownInode(ino),
    sizeBytes: inode.sizeBytes,
    links: inode.nlink,
    entries: inode.entryCount,
    survives: lossesOf(survivedBy(parts, layout, metadata)),
    fragmentsSurvive: layout.tolerance && lossesOf(layout.tolerance),
    metadataSurvives: lossesOf(metadata),
    domainLabel: domainLabelOf(engine) ?? "",
    shard,
    replicas: replicasOf(parts, shard, failureDomains(engine.table.nodes)),
    examinedBeginBytes: beginBytes,
    examinedEndBytes: endBytes,
    bytes: {
      ...bytes,
      inlineBytes: inode.inlineBytes,
      bucketOnlyBytes: bucketOnlyBytes + unfetchedBytes,
      holeBytes: restBytes - unfetchedBytes,
      snapshotBytes: snapshotBytes ?? 0,
    },
    ...placesOf(parts, layout, readable),
    layouts: layout.layouts,
    storage: layout.storage ?? null,
    segmentCount: layout.segmentCount,
    snapshot: snapshotBytes === null ? "" : (snapshot?.name ?? ""),
    unflushed: unflushed.map(({ clientId, host, mountpoint }) => ({ clientId, host, mountpoint })),
  };
}

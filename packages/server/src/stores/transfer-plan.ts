/**
 * Decides on the coordinator where an upload or a download of this caller may lead. The process
 * that moves the bytes begins at the top that it gets here, and cannot leave it.
 */
import type { TransferPlanReply, TransferPlanRequest } from "@cfs/api";
import { CfsError, isReservedName, rootInode, serviceFolderOn, serviceFolderRefusal } from "@cfs/core";
import { isTopAt } from "@cfs/engine";
import { live } from "@cfs/namespace";
import type { Caller } from "@cfs/trust";
import { mustBeListed, namesOf, Reach, spelled, tenantsOf, wayTo } from "../files/reach.ts";
import type { ReachPorts, Way } from "../files/reach.ts";
import { tenantOn } from "../files/restore-borders.ts";
import type { FrontEnd } from "../fleet/front-ends.ts";
import { ownersFor } from "../fleet/owners.ts";
import { pairsOf } from "../sites/pair-book.ts";
import { bucketRootsOf } from "./bucket-list.ts";

/** The directory for the empty part of a key such as `a//b`. */
const slashName = ".cfs-s3-slash";

async function mustTakeUploads(engine: ReachPorts, path: string, { line }: Way): Promise<void> {
  const names = namesOf(path);
  const own = names.find((name, at) => name === ".snapshots" || (isReservedName(name) && (name !== slashName || at === names.length - 1)));
  if (own !== undefined)
    throw new CfsError("NOT_PERMITTED", `the name ${spelled(own)} belongs to cfs itself`, { details: { next: "choose another name" } });
  const folder = await serviceFolderOn(names, (top) => isTopAt(engine, top));
  if (folder !== null) throw new CfsError("NOT_PERMITTED", serviceFolderRefusal(spelled(`/${folder.join("/")}`)).text);
  if (pairsOf(engine).some(({ role, root }) => role === "copy" && line.some(({ ino }) => ino === root)))
    throw new CfsError("NOT_PERMITTED", "this directory is a one-way copy of another site, which would undo the upload", {
      details: { next: "upload the file on that site" },
    });
}

/** The depth counts from the root of the file system. A tenant's own roots come before others. */
async function bucketDepthOn(
  engine: ReachPorts,
  fronts: readonly FrontEnd[],
  caller: Caller,
  { path, line }: Way & { readonly path: string },
): Promise<number | null> {
  const names = namesOf(path);
  for (const owner of ownersFor(engine, caller).toReversed()) {
    const topDepth = line.findIndex(({ ino }) => ino === owner.root);
    for (const root of topDepth < 0 ? [] : bucketRootsOf(fronts, owner.id)) {
      const depth = topDepth + root.length + 1;
      if (depth >= names.length || root.some((name, at) => name !== names[topDepth + at])) continue;
      if ((await import("@cfs/s3/admin")).isBucketName(names[depth - 1] ?? "")) return depth;
    }
  }
  return null;
}

export async function planTransfer(
  engine: ReachPorts,
  fronts: readonly FrontEnd[],
  asked: TransferPlanRequest,
  caller: Caller,
): Promise<Omit<TransferPlanReply, "encryption">> {
  if (asked.isUpload && asked.snapshot !== "") throw new CfsError("READ_ONLY", "a snapshot cannot change");
  const reach = await Reach.of(engine, caller);
  const snapshot = asked.snapshot === "" ? null : await reach.snapshot(asked.snapshot);
  const path = reach.path(asked.path, snapshot);
  if (path === reach.top) throw new CfsError("INVALID", "the request names no file");
  const present = await wayTo(engine, live, path);
  if (asked.isUpload) await mustTakeUploads(engine, path, present);
  const then = snapshot && (await reach.wayIn(snapshot, path));
  if (snapshot !== null) mustBeListed(then?.line.at(-1), snapshot);
  if (then !== null && then.end?.kind !== "file") throw new CfsError("NOT_FOUND", `the snapshot has no file ${spelled(path)}`);
  const own = tenantsOf(engine).find(({ id }) => id === reach.tenantId);
  const depth = await bucketDepthOn(engine, fronts, caller, { ...present, path });
  return {
    path: spelled(path),
    top: own?.root ?? rootInode,
    below: spelled(path.slice(reach.top.length)),
    bucketDepth: depth === null ? 0 : depth - namesOf(reach.top).length,
    tenant: own?.name ?? tenantOn(engine, present.line)?.name ?? "",
    consistencyPoint: snapshot?.cut ?? 0,
    inode: then?.end?.ino ?? 0,
  };
}

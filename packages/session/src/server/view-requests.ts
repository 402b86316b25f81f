/**
 * Answers requests for the records of a snapshot. They take no lease and wait for no command,
 * because no transaction is open at a cut, and nothing changes behind it.
 */
import { CfsError, pause } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, Name } from "@cfs/core";
import { isUnlisted, listDirectoryAt, nameCookie, seekAt } from "@cfs/namespace";
import type { Inode, KvState, NamedDirent, ReadableState } from "@cfs/namespace";
import type { OriginFence } from "../earlier/origin-fence.ts";
import { encodePlan } from "../format/plan-format.ts";
import { encodeDirectoryReply, encodeDirentReply, encodeInodeReply, encodeNumbersReply, encodeXattrReply } from "../format/reply-format.ts";
import type { ViewedRequest } from "../format/view-format.ts";
import { loadForPage } from "./cold-records.ts";
import type { FilePlanner, FindStep, ShardLogs } from "./ports.ts";
import { findLog, logOf } from "./shard-logs.ts";

export interface ViewRequestsParts {
  readonly shards: ShardLogs<{ readonly state: KvState }>;
  readonly findStep?: FindStep;
  readonly planner?: FilePlanner;
  readonly holdView?: (cut: number) => Promise<void>;
  readonly clock: Clock;
}

interface ViewAsker {
  /** A page has about so many at most. */
  readonly pageEntries: number;
  readonly fence: OriginFence;
  readonly clientId: ClientId;
}

/** Null for an inode of another node: the mount asks there. */
function inodeAt({ shards }: ViewRequestsParts, cut: number, ino: InodeNumber, withInline: boolean): Inode | null {
  const view = findLog(shards, ino)?.state.at(cut);
  return (withInline ? view?.inodeWithInline(ino) : view?.inode(ino)) ?? null;
}

async function seekIn(
  parts: ViewRequestsParts,
  cut: number,
  { ino, offsetBytes, whence }: ViewedRequest & { kind: "seek" },
): Promise<number> {
  for (let at = offsetBytes; ; await pause(parts.clock, 0)) {
    const found = await seekAt(logOf(parts.shards, ino).state, cut, ino, at, whence);
    if (found === null) throw new CfsError("NO_DEVICE", `inode ${ino}: there is no such data or hole after offset ${offsetBytes}`);
    if (typeof found === "number") return found;
    at = found.goesOnAt;
  }
}

/** A snapshot has only the names that were listed before its cut. */
function mustBeListed(view: ReadableState, directory: InodeNumber): void {
  const inode = view.inode(directory);
  if (inode === null || !isUnlisted(inode)) return;
  throw new CfsError("IO", "this directory shows a bucket, and had not been listed when the snapshot was taken", {
    details: { next: "before a snapshot, run: cfs admin origin refresh --all" },
  });
}

/** The body of the reply. */
export async function answerInView(
  parts: ViewRequestsParts,
  cut: number,
  request: Exclude<ViewedRequest, { readonly kind: "read" }>,
  { pageEntries, fence, clientId }: ViewAsker,
): Promise<Uint8Array> {
  const { state } = logOf(parts.shards, "parent" in request ? request.parent : request.ino);
  const step =
    "parent" in request && state.versions.cuts.kept.includes(cut) ? ((await parts.findStep?.(cut, request.parent)) ?? null) : null;
  if ("lease" in request && request.lease === "held" && state.versions.cuts.kept.includes(cut)) await parts.holdView?.(cut);
  // It fails if the cut was dropped before the hold was noted.
  const view: ReadableState = state.at(cut);
  const direntOf = (parent: InodeNumber, name: Name): NamedDirent | null => {
    const found = step === null || step === name ? view.dirent(parent, name) : null;
    return found && { ...found, name, cookie: nameCookie(name) };
  };
  switch (request.kind) {
    case "inode":
      return encodeInodeReply(fence.given(inodeAt(parts, cut, request.ino, request.withInline), clientId), request.withInline);
    case "xattr":
      return encodeXattrReply(view.xattr(request.ino, request.name));
    case "dirent": {
      const { parent, name, withInline } = request;
      const dirent = direntOf(parent, name);
      if (dirent === null) mustBeListed(view, parent);
      return encodeDirentReply(dirent && { dirent, inode: fence.shown(inodeAt(parts, cut, dirent.ino, withInline), clientId) }, withInline);
    }
    case "directory": {
      const { parent, cookie, limit, withInline } = request;
      if (step === null) mustBeListed(view, parent);
      const only = step === null ? null : direntOf(parent, step);
      const { entries, isEnd } =
        only === null
          ? await listDirectoryAt(state, cut, parent, cookie, Math.min(limit, pageEntries))
          : { entries: only.cookie > cookie ? [only] : [], isEnd: true };
      const loading = loadForPage(parts.shards, entries, { cut, withInline });
      if (loading !== null) await loading;
      const listed = entries.map((dirent) => ({ dirent, inode: fence.shown(inodeAt(parts, cut, dirent.ino, withInline), clientId) }));
      return encodeDirectoryReply(listed, isEnd, withInline);
    }
    case "plan":
      return encodePlan(parts.planner?.plan(request, cut) ?? []);
    case "seek":
      return encodeNumbersReply([await seekIn(parts, cut, request)]);
  }
}

/**
 * Finds the files below a directory that lie outside the shard of their dedupe home, and moves
 * them there. It keeps no list between runs: the number of an inode says whether it is done.
 *
 * Invariant: only one batch of files exists twice.
 */
import { CfsError, isReservedName, isServiceFolderName } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { hasOrigin, isOwnXattr, isSealed, shardOf } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { resolvePath, shownPath } from "../applier/tree-paths.ts";
import { pagesOf } from "../applier/tree-source.ts";
import { walking } from "../applier/walk.ts";
import type { ApplyOptions, ApplyResult, Path, Walk } from "../applier/walk.ts";
import { copyNote, FileMove } from "./file-move.ts";
import type { MoveParts, StrayFile } from "./file-move.ts";

export interface GatherRequest {
  readonly path: readonly Name[];
  /** By the path of a directory: why the files below it must keep their inodes. */
  readonly spared: ReadonlyMap<string, string>;
  readonly isDryRun: boolean;
  readonly onBytes: (doneBytes: number) => void;
}

export interface Gathered extends Pick<ApplyResult, "problems" | "problemCount"> {
  readonly fileCount: number;
  readonly gatheredBytes: number;
}

type Parts = MoveParts & { readonly shardCount: number };
type Found = StrayFile & { readonly path: Path };

const batchFilesMax = 64;
const batchBytesMax = 64 << 20;
/** Names of files whose other names are still to come. */
const waitingNamesMax = 1 << 20;
const ownReason = "it belongs to a volume, a gateway or a cache, which relies on its inode";

function whyKept(file: Inode, directory: Inode): string | undefined {
  if (isSealed(file) || isSealed(directory)) return "it or its directory is retained, immutable or append-only";
  return file.xattrNames.some((name) => isOwnXattr(name) || (name.startsWith("trusted.cfs.") && name !== copyNote)) ? ownReason : undefined;
}

function whySpared({ spared }: GatherRequest, names: readonly Name[]): string | undefined {
  if (names.some((name) => isServiceFolderName(name) || isReservedName(name))) return ownReason;
  const here = `${shownPath(names)}/`;
  return [...spared].find(([path]) => path === "/" || here.startsWith(`${path}/`))?.[1];
}

/** Each file once, when all its names are known. */
async function* straysBelow({ remote, shardCount }: Parts, walk: Walk, request: GatherRequest, top: Inode): AsyncGenerator<Found> {
  const linked = new Map<string, Found>();
  let waitingCount = 0;
  async function* visit(directory: Inode, above: Path, names: readonly Name[]): AsyncGenerator<Found> {
    // Dedupe skips its files, and a walk would list the whole bucket.
    if (hasOrigin(directory)) return;
    const { dedupeHome: home, border } = (await remote.fetchPlace(directory.ino, 0, 0))?.place ?? {};
    const spared = whySpared(request, names);
    const isStray = (ino: InodeNumber): boolean => shardOf(ino, shardCount) !== shardOf(home ?? ino, shardCount);
    try {
      for await (const entries of pagesOf(walk.options.tree, directory, false)) {
        for (const { name, inode } of entries) {
          await walk.step();
          const [path, at, key] = [{ above, name }, { parent: directory.ino, name }, `${inode.ino} ${home} ${border}`];
          if (inode.kind === "directory") yield* visit(inode, path, [...names, name]);
          if (home === undefined || inode.kind !== "file" || inode.allocatedBytes === 0 || !isStray(inode.ino)) continue;
          const known = linked.get(key);
          const isFull = known === undefined && inode.nlink > 1 && waitingCount >= waitingNamesMax;
          const why = spared ?? whyKept(inode, directory) ?? (isFull ? "too many hard links for one run; run it again" : undefined);
          if (why !== undefined) {
            walk.report(path, new CfsError("NOT_PERMITTED", why));
            continue;
          }
          known?.names.push(at);
          const file = known ?? { inode, home, path, names: [at] };
          linked.set(key, file);
          waitingCount++;
          if (file.names.length < inode.nlink) continue;
          linked.delete(key);
          waitingCount -= file.names.length;
          yield file;
        }
      }
    } catch (reason) {
      // Another program has removed the directory.
      if (!(reason instanceof CfsError) || reason.code !== "STALE_HANDLE") throw reason;
    }
  }
  yield* visit(top, null, request.path);
  for (const { path } of linked.values())
    walk.report(path, new CfsError("CROSS_DEVICE", "it has a hard link outside the directory, or below another setting"));
}

/** The caller is root. Resolves when all is durable. */
export async function gather(parts: Parts, options: ApplyOptions, request: GatherRequest): Promise<Gathered> {
  const { inode: top } = await resolvePath(options.tree, request.path, options.caller);
  let [fileCount, gatheredBytes, doneBytes] = [0, 0, 0];
  const onCopied = (bytes: number): void => request.onBytes((doneBytes += bytes));
  const { problems, problemCount } = await walking(options, top, async (walk) => {
    const moveOne = async (file: Found): Promise<void> => {
      const move = new FileMove(parts, walk, file);
      try {
        await (request.isDryRun ? move.mustBeClosed().then(() => onCopied(file.inode.allocatedBytes)) : move.run(onCopied));
      } catch (reason) {
        if (!(reason instanceof CfsError) || !["IO", "QUOTA"].includes(reason.code)) throw reason;
        return walk.report(file.path, reason);
      }
      fileCount++;
      gatheredBytes += file.inode.allocatedBytes;
    };
    const batch: Found[] = [];
    const moveBatch = async (): Promise<void> => {
      const moves = batch.splice(0).map((file) => walk.entry(file.path, () => moveOne(file)));
      await Promise.allSettled(moves);
      await Promise.all([...moves, walk.settle()]);
    };
    for await (const file of straysBelow(parts, walk, request, top))
      if (batch.push(file) === batchFilesMax || batch.reduce((sum, { inode }) => sum + inode.allocatedBytes, 0) >= batchBytesMax)
        await moveBatch();
    await moveBatch();
  });
  return { fileCount, gatheredBytes, problemCount, problems };
}

/**
 * Copies an image as it was at one moment, while a writer in another process goes on.
 *
 * One copyRange over a large file would block its shard for seconds. So the copy takes steps:
 * 1. The copier marks the source. This is the moment that the copy shows.
 * 2. It shares the extents step by step. Some of them can be too new.
 * 3. The writer sees the mark. Before it first changes a piece, it shares that piece with a third
 *    file, and makes an empty file whose name has the number of the piece.
 * 4. The copier removes the mark, and puts the saved pieces over its copy.
 * No step copies data. The copy fails if the mark is removed before step 4.
 */
import { CfsError } from "@cfs/core";
import { directoryOf, gone, nameOf, punchHole, root, unless } from "./volume-files.ts";
import type { VolumeFile, VolumeFiles } from "./volume-files.ts";

export const copyMark = "trusted.cfs.copy.";
export const pieceBytes: number = 32 << 20;
/** The copier sends so many pieces before it waits for the server. */
const piecesPerStep = 8;

function savedPath(image: string, mark: string): string {
  return `${image}.${mark.slice(copyMark.length)}`;
}

async function share({ vfs }: VolumeFiles, source: VolumeFile, target: VolumeFile, piece: number): Promise<void> {
  await vfs.copyRange(source.handle, piece * pieceBytes, target.handle, piece * pieceBytes, pieceBytes, root);
}

/** The files whose paths are `path`, a dot, and an ending. */
async function endings(files: VolumeFiles, path: string): Promise<string[]> {
  const prefix = `${nameOf(path)}.`;
  return (await files.list(directoryOf(path))).filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
}

export async function copyLive(files: VolumeFiles, image: string, target: VolumeFile, id: string): Promise<void> {
  const { vfs } = files;
  const mark = copyMark + id;
  await endCopies(files, image);
  await using source = await files.open(image, "read");
  await using saved = await files.open(savedPath(image, mark), "create");
  await files.mark(source.ino, mark);
  for (let at = await files.next("data", source, 0); at !== Infinity;) {
    const first = Math.floor(at / pieceBytes);
    for (let piece = first; piece < first + piecesPerStep; piece++) await share(files, source, target, piece);
    await vfs.sync(target.handle, false);
    at = await files.next("data", source, (first + piecesPerStep) * pieceBytes);
  }
  const interrupted = new CfsError("AGAIN", "another command has interrupted the copy", { details: { next: "try again" } });
  if ((await unless(gone, () => vfs.removeXattr(source.ino, mark, root))) === null) throw interrupted;
  for (const piece of await endings(files, savedPath(image, mark))) {
    // The source may have ended before the end of the piece.
    await vfs.allocate(target.handle, punchHole, Number(piece) * pieceBytes, pieceBytes, root);
    await share(files, saved, target, Number(piece));
  }
  if ((await vfs.getAttributes(saved.ino)).attributes.nlink === 0) throw interrupted;
  await endCopies(files, image);
}

/** Step 3. */
export async function savePiece(files: VolumeFiles, image: string, source: VolumeFile, mark: string, piece: number): Promise<void> {
  await using saved = await unless(gone, () => files.open(savedPath(image, mark), "write"));
  if (saved === null) return;
  await share(files, source, saved, piece);
  await files.vfs.sync(saved.handle, false);
  // Without the mark, other writes may have reached the piece first.
  if ((await files.xattrNames(source.ino, mark)).length === 0) return;
  await using _note = await unless(gone, () => files.open(`${savedPath(image, mark)}.${piece}`, "create"));
}

/** Removes the marks and files of copies, also those that a killed copier has left. */
export async function endCopies(files: VolumeFiles, image: string): Promise<void> {
  const ino = await files.find(image);
  await files.removeXattrs(ino, await files.xattrNames(ino, copyMark));
  // The saved pieces go before their numbers, because a copier checks that they still exist.
  await files.remove((await endings(files, image)).sort().map((ending) => `${image}.${ending}`));
}

/**
 * copyRange: copy_file_range(2) without copying: the target's range points at the same bytes as the
 * source's, counted in refs.
 *
 * Holes and reserved ranges of the source become holes of the target: they read the same. Past the
 * source's end nothing is copied.
 */
import { CfsError } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import { isRoot, modeWithoutSetId } from "../access/permission.ts";
import type { CopyRange } from "../commands.ts";
import { Accounts } from "../content/accounting.ts";
import { piecesOf, placeRange, punchRange } from "../content/file-ranges.ts";
import { fileChanged } from "../effects.ts";
import { noteNewContent } from "../origins/local-changes.ts";
import { isBacked } from "../origins/origin-marks.ts";
import { done, fail } from "../outcome.ts";
import { live } from "../snapshots/snapshot-records.ts";
import { locate } from "../state/queries.ts";
import { regionBytes } from "../state/records.ts";
import type { Inode } from "../state/records.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { changeError, contentError, guessAllocated, touchContent } from "./write.ts";

/** A view finds its regions by trying each number. */
export const cloneBytesMax: number = 256 * regionBytes;

function copyError(source: Inode, target: Inode, command: CopyRange): ErrorCode | null {
  const { sourceOffsetBytes, targetOffsetBytes, lengthBytes } = command;
  const error = contentError(source, sourceOffsetBytes, 0) ?? changeError(target, targetOffsetBytes, lengthBytes);
  if (error !== null) return error;
  // Its holes would become zeros.
  if (isBacked(source)) return "CROSS_DEVICE";
  if (source.inlineBytes > 0 || target.inlineBytes > 0) return "INVALID";
  if (command.cut !== undefined)
    return lengthBytes > cloneBytesMax || sourceOffsetBytes + lengthBytes > source.sizeBytes ? "INVALID" : null;
  return source.ino === target.ino && Math.abs(sourceOffsetBytes - targetOffsetBytes) < lengthBytes ? "INVALID" : null;
}

function shareExtents(content: ContentState, target: Inode, command: CopyRange, lengthBytes: number): void {
  const { source, sourceOffsetBytes, targetOffsetBytes } = command;
  const accounts = new Accounts(content);
  // A file that gets its own old bytes back has them where the table of their segment says.
  const isAtOrigin = source === target.ino && sourceOffsetBytes === targetOffsetBytes;
  // The pieces are a copy: source and target may lie in one region.
  for (const piece of piecesOf(content.at(command.cut ?? live), source, sourceOffsetBytes, sourceOffsetBytes + lengthBytes)) {
    const begin = piece.offsetBytes - sourceOffsetBytes + targetOffsetBytes;
    const end = begin + piece.lengthBytes;
    if (piece.source.kind === "hole" || piece.source.kind === "reserved") punchRange(content, accounts, target.ino, begin, end);
    else {
      if (!isAtOrigin) accounts.share(piece.source, piece.lengthBytes);
      placeRange(content, accounts, target.ino, begin, end, piece.source);
    }
  }
  accounts.finish(target);
  content.tierTasks.noteClone(target.ino);
}

/** For a cut, a mount takes the word of the command that the range is there. */
function sourceOf(state: State, { cut, source, sourceOffsetBytes, lengthBytes }: CopyRange, target: Inode): Inode | null {
  if (cut === undefined) return source === target.ino ? target : state.inode(source);
  const content = state.contentOf(source);
  if (content === null) return { ...target, sizeBytes: sourceOffsetBytes + lengthBytes };
  try {
    const view = content.at(cut);
    const inode = view.inode(source);
    // Whatever was trimmed must fail now, before the first change.
    if (inode !== null && lengthBytes <= cloneBytesMax) locate(view, inode, sourceOffsetBytes, lengthBytes);
    return inode;
  } catch (reason) {
    if (reason instanceof CfsError && reason.code === "STALE_HANDLE") return null;
    throw reason;
  }
}

export function copyRange(state: State, command: CopyRange): Outcome {
  const target = state.inode(command.target);
  const source = target && sourceOf(state, command, target);
  if (source === null || target === null) return fail("STALE_HANDLE");
  const error = copyError(source, target, command);
  if (error !== null) return fail(error);
  const lengthBytes = Math.min(command.lengthBytes, source.sizeBytes - command.sourceOffsetBytes);
  if (lengthBytes <= 0) return done;

  state.changeInode(target);
  const end = command.targetOffsetBytes + lengthBytes;
  noteNewContent(state, target, Math.max(target.sizeBytes, end), command.time);
  target.hasExtents = true;
  if (state.content === null) guessAllocated(target, lengthBytes, end);
  else shareExtents(state.content, target, command, lengthBytes);
  fileChanged(state, "written", command, target, command.targetOffsetBytes, end);
  target.sizeBytes = Math.max(target.sizeBytes, end);
  touchContent(target, command);
  if (!isRoot(command.caller)) target.mode = modeWithoutSetId(target, command.caller);
  return done;
}

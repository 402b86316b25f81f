/**
 * Fills the holes of the files of an origin, and makes holes again. Neither changes what a read
 * gives, so both need no lease, and leave the times alone.
 *
 * Invariant: only a backed file of that origin gets or loses bytes here.
 */
import type { InodeNumber } from "@cfs/core";
import { Accounts } from "../content/accounting.ts";
import { shiftSource } from "../content/extents.ts";
import { piecesOf, placeRange, punchRange } from "../content/file-ranges.ts";
import { addSegment, isPlaceable, segmentError } from "../content/segments.ts";
import { done, fail } from "../outcome.ts";
import type { Inode } from "../state/records.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { hasWriteBack, isBacked } from "./origin-marks.ts";
import { evictedBytesMax, originItemsMax } from "./origin-records.ts";
import type { OriginChange, OriginRange } from "./origin-records.ts";
import { originMarkOf } from "./origin-state.ts";

type Change<Kind> = OriginChange & { readonly kind: Kind };

function fileOf(state: State, id: number, ino: InodeNumber, serial?: number): Inode | null {
  const inode = state.inode(ino);
  const mark = inode?.hasExtents === true && isBacked(inode) ? originMarkOf(state, inode) : null;
  return mark?.id === id && (serial ?? mark.serial) === mark.serial ? inode : null;
}

function changeContent(state: State, content: ContentState, id: number, inode: Inode, change: (accounts: Accounts) => void): void {
  const accounts = new Accounts(content);
  state.changeInode(inode);
  change(accounts);
  accounts.finish(inode);
  content.origins.count(id, { cachedBytes: accounts.allocatedBytes });
}

/** The pieces of one range follow each other. */
function joined(pieces: readonly OriginRange[]): OriginRange[] {
  const ranges: OriginRange[] = [];
  for (const { ino, offsetBytes, lengthBytes } of pieces) {
    const last = ranges.at(-1);
    if (last?.ino !== ino || last.offsetBytes + last.lengthBytes !== offsetBytes) ranges.push({ ino, offsetBytes, lengthBytes });
    else ranges[ranges.length - 1] = { ...last, lengthBytes: last.lengthBytes + lengthBytes };
  }
  return ranges;
}

export function fill(state: State, content: ContentState, { id, segment, pieces }: Change<"fill">): Outcome {
  const error = segmentError(content, segment);
  if (error !== null) return fail(error);
  const kept = pieces.flatMap((piece) => {
    const inode = fileOf(state, id, piece.ino, piece.serial);
    return inode === null ? [] : [{ ...piece, inode }];
  });
  const ranges = joined(kept);
  const isGood = (piece: (typeof kept)[number]): boolean =>
    piece.source.kind === "chunk" && isPlaceable(content, piece, segment) && piece.offsetBytes + piece.lengthBytes <= piece.inode.sizeBytes;
  if (!kept.every(isGood) || ranges.length > originItemsMax) return fail("INVALID");
  addSegment(state, content, segment, kept);
  for (const { ino, offsetBytes, lengthBytes, source } of kept)
    changeContent(state, content, id, state.inode(ino) as Inode, (accounts) => {
      for (const hole of piecesOf(content, ino, offsetBytes, offsetBytes + lengthBytes)) {
        if (hole.source.kind !== "hole") continue;
        const begin = hole.offsetBytes;
        placeRange(content, accounts, ino, begin, begin + hole.lengthBytes, shiftSource(source, begin - offsetBytes));
      }
    });
  const [{ origins }, first] = [content, kept[0]];
  if (first !== undefined) origins.setFill(id, hasWriteBack(first.inode) ? origins.unsent.nextSerial(id) : segment.id, ranges);
  return done;
}

export function evict(state: State, content: ContentState, { id, ranges, fills }: Change<"evict">): Outcome {
  if (ranges.some(({ lengthBytes }) => lengthBytes > evictedBytesMax)) return fail("INVALID");
  for (const { ino, offsetBytes, lengthBytes } of ranges.filter((range) => (fileOf(state, id, range.ino)?.allocatedBytes ?? 0) > 0))
    changeContent(state, content, id, state.inode(ino) as Inode, (accounts) =>
      punchRange(content, accounts, ino, offsetBytes, offsetBytes + lengthBytes),
    );
  for (const number of fills) content.origins.setFill(id, number, null);
  return done;
}

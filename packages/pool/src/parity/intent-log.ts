/**
 * The intent log of a data drive. It names the blocks that one commit is going to change there, and
 * holds the old bytes of their changed pages. After a crash it takes the drive back to the last
 * complete commit.
 *
 *   | crc32c of the list 4 | its length 4 | list | up to a whole page | old pages |     v = varint
 *   list: | seq v | for each body: id v, count v, for each block: number v, part v |
 *   part: where the saved bytes begin in the block, times 2^25, plus their number
 *
 * It is no `FrameLog`: its checksum does not cover the length.
 * One copy on the same drive is enough. If the drive is lost, its blocks are missing either way,
 * and the old parity still matches all other drives.
 * Invariant: the log is synced before the first byte of an existing file changes.
 */
import { ByteReader, ByteWriter } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { type CodedRange, FileBatch } from "@cfs/native/files";
import type { Body, DirtyBlock } from "../catalog/body.ts";
import { type Piece, wholePages } from "../catalog/stripe-format.ts";
import type { Drive } from "../drives/drive.ts";
import { firstError } from "../refusal.ts";
import type { Store } from "../store.ts";

const headBytes = 8;
const listBytesMax = 16 << 20;
const beginFactor = 2 ** 25;

export interface Intent {
  readonly body: Body;
  readonly blocks: readonly (Saved & { readonly block: number; readonly savedAt: number })[];
}

/** The part of a block that the log holds. It is empty if the block only grows. */
interface Saved {
  readonly beginBytes: number;
  readonly savedBytes: number;
}

/** A power cut can tear a whole page, also if the write changes only a part of it. */
function savedOf({ sameBytes, changedEndBytes }: DirtyBlock, piece: Piece | undefined): Saved {
  if (piece === undefined) return { beginBytes: 0, savedBytes: 0 };
  const beginBytes = sameBytes - (sameBytes % 4096);
  return { beginBytes, savedBytes: Math.min(wholePages(changedEndBytes), piece.lengthBytes) - beginBytes };
}

/** Some bytes of a range, without a checksum. */
function partOf({ place, offsetBytes, atBytes }: CodedRange, beginBytes: number, lengthBytes: number): CodedRange {
  return { place, offsetBytes: offsetBytes + beginBytes, lengthBytes, atBytes: atBytes + beginBytes, crc: null };
}

/** The piece whose bytes a frozen block overwrites. */
export function overwritten({ catalog }: Store, body: Body, block: number): Piece | undefined {
  const piece = catalog.stripes.pieceOf(body, block);
  return piece !== undefined && (body.frozen?.get(block)?.sameBytes as number) < piece.lengthBytes ? piece : undefined;
}

/** Returns 0 or -errno. */
export async function writeIntents(store: Store, drive: Drive, bodies: readonly Body[]): Promise<number> {
  const writer = new ByteWriter()
    .u32(0)
    .u32(0)
    .varint(store.catalog.seq + 1);
  const saved: (Saved & { readonly piece: Piece })[] = [];
  for (const body of bodies) {
    writer.varint(body.id).varint(body.frozen?.size ?? 0);
    for (const [block, dirty] of body.frozen ?? []) {
      const piece = overwritten(store, body, block);
      const part = savedOf(dirty, piece);
      writer.varint(block).varint(part.beginBytes * beginFactor + part.savedBytes);
      if (piece !== undefined) saved.push({ ...part, piece });
    }
  }
  const list = writer.take() as Buffer;
  list.writeUInt32LE(crc32c(list.subarray(headBytes)));
  list.writeUInt32LE(list.length - headBytes, 4);
  const batch = new FileBatch();
  batch.create(drive.intentPath, 0o600);
  const writes = [batch.write(drive.intentPath, 0, list)];
  let offsetBytes = wholePages(list.length);
  for (const { piece, beginBytes, savedBytes } of saved) {
    const range = store.recovery.rangeIn(drive.pathOf(store.catalog.stripes.bodyOf(piece)), piece);
    const inLog = { ...partOf(range, beginBytes, savedBytes), place: drive.intentPath, offsetBytes };
    writes.push(batch.combine([{ range, weights: [1] }], [inLog]) + 1);
    offsetBytes += wholePages(savedBytes);
  }
  writes.push(batch.sync(drive.intentPath));
  const results = await batch.run();
  // ECANCELED: the old block is damaged already, so there is nothing to save.
  return writes.map((index) => results[index] as number).find((result) => result < 0 && result !== -125) ?? 0;
}

async function readPart(drive: Drive, offsetBytes: number, lengthBytes: number): Promise<Buffer> {
  const [batch, bytes] = [new FileBatch(), Buffer.alloc(lengthBytes)];
  batch.read(drive.intentPath, offsetBytes, bytes);
  await batch.run();
  return bytes;
}

/** What an interrupted commit may have changed on a drive. A torn log means that nothing has. */
export async function readIntents({ catalog }: Store, drive: Drive): Promise<Intent[]> {
  const head = await readPart(drive, 0, headBytes);
  const list = await readPart(drive, headBytes, Math.min(head.readUInt32LE(4), listBytesMax));
  if (list.length === 0 || crc32c(list) !== head.readUInt32LE()) return [];
  const reader = new ByteReader(list, "an intent log");
  if (reader.varint() <= (drive.record.leftSeq ?? catalog.seq)) return [];
  const intents: Intent[] = [];
  let offsetBytes = wholePages(headBytes + list.length);
  while (reader.remaining > 0) {
    const body = catalog.bodies.get(reader.varint());
    const blocks = Array.from({ length: reader.varint() }, () => {
      const [block, part, savedAt] = [reader.varint(), reader.varint(), offsetBytes];
      const [beginBytes, savedBytes] = [Math.floor(part / beginFactor), part % beginFactor];
      offsetBytes += wholePages(savedBytes);
      return { block, beginBytes, savedBytes, savedAt };
    });
    if (body !== undefined && !body.isAbsent) intents.push({ body, blocks });
  }
  return intents;
}

/** Undoes an interrupted commit. It may be interrupted and repeated itself. */
export async function rollBack(store: Store, drive: Drive): Promise<void> {
  const { catalog, recovery, logger, config } = store;
  for (const { body, blocks } of await readIntents(store, drive)) {
    const [batch, path] = [new FileBatch(), drive.pathOf(body)];
    const ranges = blocks.flatMap(({ block, beginBytes, savedBytes, savedAt }) => {
      const piece = catalog.stripes.pieceOf(body, block);
      if (piece === undefined || savedBytes === 0) return [];
      const range = recovery.rangeIn(path, piece);
      const endBytes = beginBytes + savedBytes;
      const parts = [
        partOf(range, 0, beginBytes),
        { ...partOf(range, beginBytes, savedBytes), place: drive.intentPath, offsetBytes: savedAt },
        partOf(range, endBytes, piece.lengthBytes - endBytes),
      ];
      // The block is written only if its parts together have the old checksum.
      batch.combine(
        parts.map((part) => ({ range: part, weights: [1] })),
        [range],
      );
      return [{ range, weights: [] }];
    });
    // A saved block may be torn. Then the file was not touched, which this check confirms.
    const first = batch.combine(ranges, []);
    for (const { block } of blocks) {
      const begin = block * config.blockBytes + (catalog.stripes.pieceOf(body, block)?.lengthBytes ?? 0);
      const end = Math.min((block + 1) * config.blockBytes, body.storedBytes);
      if (begin < end) batch.punch(path, begin, end - begin);
    }
    batch.resize(path, body.storedBytes);
    batch.sync(path);
    if (firstError(await batch.run(), first) < 0) catalog.setAbsent(body, true);
    logger.info("an interrupted write was rolled back", { file: catalog.tree.nameOf(body), blocks: blocks.length });
  }
}

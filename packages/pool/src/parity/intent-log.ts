/**
 * The intent log of a data drive. It names the blocks that one commit is going to change there, and
 * holds their old bytes. After a crash it takes the drive back to the last complete commit.
 *
 *   | crc32c of the list 4 | its length 4 | list | up to a whole page | old blocks |     v = varint
 *   list: | seq v | for each body: id v, count v, for each block: number v, saved bytes v |
 *
 * One copy on the same drive is enough. If the drive is lost, its blocks are missing either way,
 * and the old parity still matches all other drives.
 * Invariant: the log is synced before the first byte of an existing file changes.
 */
import { ByteReader, ByteWriter } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { FileBatch } from "@cfs/native/files";
import type { Body } from "../catalog/body.ts";
import { type Piece, wholePages } from "../catalog/stripe-format.ts";
import type { Drive } from "../drives/drive.ts";
import { firstError } from "../refusal.ts";
import type { Store } from "../store.ts";

const headBytes = 8;
const listBytesMax = 16 << 20;

export interface Intent {
  readonly body: Body;
  /** `savedAt` is null if the block only grows. */
  readonly blocks: readonly { readonly block: number; readonly savedAt: number | null }[];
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
  const saved: Piece[] = [];
  for (const body of bodies) {
    writer.varint(body.id).varint(body.frozen?.size ?? 0);
    for (const block of body.frozen?.keys() ?? []) {
      const piece = overwritten(store, body, block);
      writer.varint(block).varint(piece?.lengthBytes ?? 0);
      if (piece !== undefined) saved.push(piece);
    }
  }
  const list = writer.take() as Buffer;
  list.writeUInt32LE(crc32c(list.subarray(headBytes)));
  list.writeUInt32LE(list.length - headBytes, 4);
  const batch = new FileBatch();
  batch.create(drive.intentPath, 0o600);
  const writes = [batch.write(drive.intentPath, 0, list)];
  let offsetBytes = wholePages(list.length);
  for (const piece of saved) {
    const range = store.recovery.rangeIn(drive.pathOf(store.catalog.stripes.bodyOf(piece)), piece);
    writes.push(batch.combine([{ range, weights: [1] }], [{ ...range, place: drive.intentPath, offsetBytes }]) + 1);
    offsetBytes += wholePages(piece.lengthBytes);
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
      const [block, savedBytes, savedAt] = [reader.varint(), reader.varint(), offsetBytes];
      offsetBytes += wholePages(savedBytes);
      return { block, savedAt: savedBytes === 0 ? null : savedAt };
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
    const ranges = blocks.flatMap(({ block, savedAt }) => {
      const piece = catalog.stripes.pieceOf(body, block);
      if (piece === undefined || savedAt === null) return [];
      const range = recovery.rangeIn(path, piece);
      batch.combine([{ range: { ...range, place: drive.intentPath, offsetBytes: savedAt }, weights: [1] }], [range]);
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

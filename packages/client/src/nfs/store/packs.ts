/**
 * The file data of a share as packs in an object store.
 *
 * The writes of one pack get the entry indexes of one run of the log. So the namespace counts the
 * live bytes of each pack, and a pack can shrink without a change to any file.
 * Invariant: an object is durable before the metadata names it. It is deleted only after the
 * metadata has durably stopped naming it. No name of an object is used for two contents.
 *
 * Keys: "p" + run: the table; "c" + run: it has lost bytes; "t" + object: to delete; "n": the next
 * run.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { entriesPerRun, locate, runOf } from "@cfs/namespace";
import type { KvState, KvWrite, OrderedKv, Piece } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import type { ObjectStore } from "@cfs/object-store";
import { decodePack, encodePack } from "./pack-format.ts";
import type { Block, Pack, PlacedBlock } from "./pack-format.ts";

export interface Written {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly payload: readonly Uint8Array[];
}

export interface PacksParts {
  readonly kv: OrderedKv;
  readonly state: KvState;
  readonly objects: ObjectStore;
}

type Stored = Piece & { readonly source: { readonly kind: "log" } };

/** The keys of the namespace begin with a letter. */
const space = "~";
const blockBytes = 64 << 10;
const mark = new Uint8Array(0);
const tablesMax = 128;

export class Packs {
  readonly #parts: PacksParts;
  readonly #prefix: string;
  readonly #tables = new Map<number, Pack>();
  #changes: KvWrite[] = [];
  #nextRun = 1;

  /** `prefix` begins the names of new objects. It is another one after each start. */
  constructor(parts: PacksParts, prefix: string) {
    this.#parts = parts;
    this.#prefix = prefix;
    const next = parts.kv.get(`${space}n`);
    if (next !== null) {
      // A crash may have left this one object behind.
      const object = Buffer.from(next).toString();
      this.#set(`t${object}`, mark);
      this.#nextRun = Number(object.slice(object.lastIndexOf("-") + 1));
    }
    this.#advance();
  }

  /** The caller writes these together with the changes of the namespace. */
  takeChanges(): KvWrite[] {
    return this.#changes.splice(0);
  }

  #set(key: string, value: Uint8Array | null): void {
    this.#changes.push({ key: space + key, value });
  }

  #advance(): void {
    this.#set("n", Buffer.from(`${this.#prefix}-${++this.#nextRun}`));
  }

  /** Stores up to `entriesPerRun` writes, and returns the entry index of the first one. */
  async add(writes: readonly Written[]): Promise<number> {
    const run = this.#nextRun;
    const blocks: Block[] = [];
    writes.forEach(({ ino, offsetBytes, payload }, index) => {
      let at = 0;
      for (const view of payload) {
        for (let begin = 0; begin < view.length; begin += blockBytes) {
          const bytes = view.subarray(begin, begin + blockBytes);
          blocks.push({
            entryIndex: run * entriesPerRun + index,
            ino,
            fileOffsetBytes: offsetBytes + at,
            lengthBytes: bytes.length,
            checksum: crc32c(bytes),
          });
          at += bytes.length;
        }
      }
    });
    await this.#put(
      run,
      blocks,
      writes.flatMap(({ payload }) => payload),
    );
    return run * entriesPerRun;
  }

  async #put(run: number, blocks: readonly Block[], views: readonly Uint8Array[]): Promise<void> {
    const object = `${this.#prefix}-${this.#nextRun}`;
    try {
      await this.#parts.objects.put(object, Buffer.concat(views));
      this.#set(`p${run}`, encodePack(object, blocks));
    } catch (reason) {
      this.#set(`t${object}`, mark);
      throw reason;
    } finally {
      this.#advance();
    }
  }

  #table(run: number): Pack | null {
    const known = this.#tables.get(run);
    if (known !== undefined) return known;
    const bytes = this.#parts.kv.get(`${space}p${run}`);
    if (this.#tables.size >= tablesMax) this.#tables.clear();
    return bytes === null ? null : (this.#tables.set(run, decodePack(bytes)).get(run) ?? null);
  }

  async read(ino: InodeNumber, offsetBytes: number, wantedBytes: number): Promise<Uint8Array> {
    for (;;) {
      const inode = this.#parts.state.inode(ino);
      if (inode === null) throw new CfsError("STALE_HANDLE", `inode ${ino} is gone`);
      const target = new Uint8Array(Math.max(0, Math.min(wantedBytes, inode.sizeBytes - offsetBytes)));
      target.set(this.#parts.state.inline(inode)?.subarray(offsetBytes, offsetBytes + target.length) ?? []);
      const stored = locate(this.#parts.state, inode, offsetBytes, target.length).filter(
        (piece): piece is Stored => piece.source.kind === "log",
      );
      const byRun = [...Map.groupBy(stored, ({ source }) => runOf(source.entryIndex))];
      const tables = byRun.map(([run]) => this.#table(run));
      let isComplete = true;
      // A file of small synced writes has many packs.
      for (let at = 0; at < byRun.length && isComplete; at += 8) {
        const copies = byRun
          .slice(at, at + 8)
          .map(([run, pieces], index) => this.#copy(run, tables[at + index] ?? null, pieces, target, offsetBytes));
        isComplete = (await Promise.all(copies)).every(Boolean);
      }
      if (isComplete) return target;
    }
  }

  /** False if the pack was replaced meanwhile. */
  async #copy(run: number, pack: Pack | null, pieces: readonly Stored[], target: Uint8Array, targetOffsetBytes: number): Promise<boolean> {
    const parts = pieces
      .flatMap((piece) =>
        (pack?.blocks ?? []).filter((block) => block.entryIndex === piece.source.entryIndex).map((block) => overlapOf(block, piece)),
      )
      .filter(({ begin, end }) => begin < end);
    const lackingBytes =
      pieces.reduce((sum, piece) => sum + piece.lengthBytes, 0) - parts.reduce((sum, { begin, end }) => sum + end - begin, 0);
    if (pack === null || lackingBytes !== 0) throw new CfsError("CORRUPT", `the table of pack ${run} lacks bytes that a file uses`);
    const bytesOf = await this.#fetch(pack, [...new Set(parts.map(({ block }) => block))]);
    if (bytesOf === null) {
      this.#tables.delete(run);
      if (this.#table(run)?.object !== pack.object) return false;
      throw this.#damage(pack, "is missing");
    }
    for (const { block, begin, end } of parts)
      target.set(bytesOf(block).subarray(begin - block.fileOffsetBytes, end - block.fileOffsetBytes), begin - targetOffsetBytes);
    return true;
  }

  /** Reads and verifies the blocks with one request. Null if the object does not exist. */
  async #fetch(pack: Pack, blocks: readonly PlacedBlock[]): Promise<((block: PlacedBlock) => Uint8Array) | null> {
    const offsetBytes = Math.min(...blocks.map((block) => block.packOffsetBytes));
    const lengthBytes = Math.max(...blocks.map((block) => block.packOffsetBytes + block.lengthBytes)) - offsetBytes;
    const bytes = await this.#parts.objects.get(pack.object, { offsetBytes, lengthBytes }).catch((reason: unknown) => {
      // The client must not take an error of the store for one of its own file.
      const { code, text } = CfsError.from(reason);
      throw new CfsError(code === "UNREACHABLE" ? code : "IO", text);
    });
    if (bytes === null) return null;
    const bytesOf = (block: PlacedBlock): Uint8Array => bytes.subarray(block.packOffsetBytes - offsetBytes).subarray(0, block.lengthBytes);
    if (bytes.length < lengthBytes || blocks.some((block) => crc32c(bytesOf(block)) !== block.checksum))
      throw this.#damage(pack, "is damaged");
    return bytesOf;
  }

  #damage({ object }: Pack, what: string): CfsError {
    return new CfsError("CORRUPT", `the object ${object} in ${this.#parts.objects.location} ${what}; restore it from a backup`);
  }

  /** The pack of this run has lost bytes. */
  thinned(run: number): void {
    this.#set(`c${run}`, mark);
  }

  async #keys(letter: string): Promise<string[]> {
    const entries = await this.#parts.kv.scan({ begin: space + letter, end: `${space}${letter}\u00ff`, limit: 16 });
    return entries.map(({ key }) => key.slice(2));
  }

  /** Frees some space. All changes must be durable before. Returns false if there was no work. */
  async collect(): Promise<boolean> {
    const trash = await this.#keys("t");
    await Promise.all(trash.map((object) => this.#parts.objects.delete(object)));
    for (const object of trash) this.#set(`t${object}`, null);
    const runs = (await this.#keys("c")).map(Number);
    const nextRun = this.#nextRun;
    for (const run of runs) {
      // A pack that cannot be read or written must not block the others.
      this.#set(`c${run}`, null);
      await this.#shrink(run);
      if (this.#nextRun !== nextRun) break;
    }
    return trash.length + runs.length > 0;
  }

  async #shrink(run: number): Promise<void> {
    const { state, kv } = this.#parts;
    const table = kv.get(`${space}p${run}`);
    const pack = table === null ? null : decodePack(table);
    if (pack === null || 2 * (state.logRun(run)?.liveBytes ?? 0) > pack.sizeBytes) return;
    // The counter only suggests the work. The files themselves decide what stays.
    const live = pack.blocks.filter(({ ino, fileOffsetBytes, lengthBytes, entryIndex }) => {
      const inode = state.inode(ino);
      return (
        inode !== null &&
        locate(state, inode, fileOffsetBytes, lengthBytes).some(({ source }) => source.kind === "log" && source.entryIndex === entryIndex)
      );
    });
    if (2 * live.reduce((sum, block) => sum + block.lengthBytes, 0) > pack.sizeBytes) return;
    if (live.length === 0) this.#set(`p${run}`, null);
    else {
      const bytesOf = await this.#fetch(pack, live);
      if (bytesOf === null) throw this.#damage(pack, "is missing");
      await this.#put(run, live, live.map(bytesOf));
    }
    this.#set(`t${pack.object}`, mark);
  }
}

/** The range of the file that both have. NFS never moves bytes to another offset. */
function overlapOf(block: PlacedBlock, piece: Piece): { readonly block: PlacedBlock; readonly begin: number; readonly end: number } {
  return {
    block,
    begin: Math.max(block.fileOffsetBytes, piece.offsetBytes),
    end: Math.min(block.fileOffsetBytes + block.lengthBytes, piece.offsetBytes + piece.lengthBytes),
  };
}

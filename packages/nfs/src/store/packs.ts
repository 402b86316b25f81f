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
import type { KvState, KvWrite, OrderedKv } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import type { Awaitable } from "@cfs/vfs";
import { encodePack, Pack } from "./pack-format.ts";
import type { Block, PlacedBlock } from "./pack-format.ts";
import type { PackStore } from "./pack-store.ts";

export interface Written {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly bytes: Uint8Array;
}

export interface PacksParts {
  readonly kv: OrderedKv;
  readonly state: KvState;
  readonly store: PackStore;
}

/** A pack ends with the write that reaches this size. */
export const packBytes: number = 16 << 20;
/** The keys of the namespace begin with a letter. */
const space = "~";
const blockBytes = 16 << 10;
const mark = new Uint8Array(0);
/** Holds the tables of 14 GiB of large writes. */
const tableBytesMax = 32 << 20;
const keysPerStep = 16;

export class Packs {
  readonly #parts: PacksParts;
  readonly #prefix: string;
  readonly #tables = new Map<number, Pack>();
  #tableBytes = 0;
  /** The last run that `collect` has looked at. Empty at the start of a round. */
  #collected = "";
  #changes: KvWrite[] = [];
  #nextRun = 1;
  /** The writes of the next pack. Their bytes are borrowed until the metadata has its table. */
  #held: Written[] = [];
  #heldRun = 0;
  #heldBytes = 0;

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

  /** The caller writes these together with the changes of the namespace, after `store`. */
  takeChanges(): KvWrite[] {
    this.#held = [];
    this.#heldBytes = 0;
    // With an old table, reads would use the replaced object for as long as it is open.
    for (const { key } of this.#changes) if (key.startsWith(`${space}p`)) this.#forgetTable(Number(key.slice(2)));
    return this.#changes.splice(0);
  }

  #set(key: string, value: Uint8Array | null): void {
    this.#changes.push({ key: space + key, value });
  }

  #advance(): void {
    this.#set("n", Buffer.from(`${this.#prefix}-${++this.#nextRun}`));
  }

  get isFull(): boolean {
    return this.#held.length === entriesPerRun || this.#heldBytes >= packBytes;
  }

  /** Adds a write to the next pack, and returns its entry index. */
  hold(write: Written): number {
    if (this.#held.length === 0) this.#heldRun = this.#nextRun;
    this.#heldBytes += write.bytes.length;
    return this.#heldRun * entriesPerRun + this.#held.push(write) - 1;
  }

  held(entryIndex: number): Uint8Array | undefined {
    return runOf(entryIndex) === this.#heldRun ? this.#held[entryIndex % entriesPerRun]?.bytes : undefined;
  }

  /** Makes the held writes a durable pack. */
  async store(): Promise<void> {
    const blocks: Block[] = [];
    this.#held.forEach(({ ino, offsetBytes, bytes }, index) => {
      const entryIndex = this.#heldRun * entriesPerRun + index;
      for (let at = 0; at < bytes.length; at += blockBytes) {
        const part = bytes.subarray(at, at + blockBytes);
        blocks.push({ entryIndex, ino, fileOffsetBytes: offsetBytes + at, lengthBytes: part.length, checksum: crc32c(part) });
      }
    });
    if (blocks.length > 0)
      await this.#put(
        this.#heldRun,
        blocks,
        this.#held.map(({ bytes }) => bytes),
      );
  }

  /** After a failed `store`: records the name of the next attempt, and frees what it can. */
  async discardFailed(): Promise<void> {
    const { kv } = this.#parts;
    kv.write(this.#changes.splice(0));
    await kv.flush({ sync: true });
    // The caller has reported that the store fails.
    await this.emptyTrash().catch(() => false);
  }

  async #put(run: number, blocks: readonly Block[], views: readonly Uint8Array[]): Promise<void> {
    const object = `${this.#prefix}-${this.#nextRun}`;
    try {
      await this.#parts.store.put(object, views);
      this.#set(`p${run}`, encodePack(object, blocks));
    } catch (reason) {
      this.#set(`t${object}`, mark);
      throw reason;
    } finally {
      this.#advance();
    }
  }

  table(run: number): Pack | null {
    const known = this.#tables.get(run);
    if (known !== undefined) return known;
    const bytes = this.#parts.kv.get(`${space}p${run}`);
    if (bytes === null) return null;
    const pack = new Pack(bytes);
    this.#tables.set(run, pack);
    this.#tableBytes += pack.memoryBytes;
    for (const oldest of this.#tables.keys()) {
      if (this.#tableBytes <= tableBytesMax) break;
      this.#forgetTable(oldest);
    }
    return pack;
  }

  #forgetTable(run: number): void {
    this.#tableBytes -= this.#tables.get(run)?.memoryBytes ?? 0;
    this.#tables.delete(run);
  }

  /**
   * Fills the target from an offset of the pack, and verifies the blocks in it. False if the pack
   * was replaced meanwhile.
   */
  fetch(pack: Pack, blocks: readonly PlacedBlock[], offsetBytes: number, target: Uint8Array): Awaitable<boolean> {
    const isIntact = ({ packOffsetBytes, lengthBytes, checksum }: PlacedBlock): boolean =>
      crc32c(target.subarray(packOffsetBytes - offsetBytes, packOffsetBytes - offsetBytes + lengthBytes)) === checksum;
    const verify = (count: number | null): Awaitable<boolean> =>
      (count === target.length && blocks.every(isIntact)) || this.#missed(pack, runOf(blocks[0]?.entryIndex ?? 0), count);
    const reading = this.#parts.store.read(pack.object, offsetBytes, target);
    if (!(reading instanceof Promise)) return verify(reading);
    return reading.then(verify, (reason: unknown) => {
      // The client must not take an error of the store for one of its own file.
      const { code, text } = CfsError.from(reason);
      throw new CfsError(code === "UNREACHABLE" ? code : "IO", text);
    });
  }

  async #missed(pack: Pack, run: number, readBytes: number | null): Promise<false> {
    await this.#parts.store.forget?.(pack.object);
    this.#forgetTable(run);
    if (this.table(run)?.object !== pack.object) return false;
    throw this.#damage(pack, readBytes === null ? "is missing" : "is damaged");
  }

  #damage({ object }: Pack, what: string): CfsError {
    return new CfsError("CORRUPT", `the object ${object} in ${this.#parts.store.location} ${what}; restore it from a backup`);
  }

  /** The pack of this run has lost bytes. */
  thinned(run: number): void {
    this.#set(`c${run}`, mark);
  }

  async #keys(letter: string, after = ""): Promise<string[]> {
    const entries = await this.#parts.kv.scan({ begin: `${space}${letter}${after}\0`, end: `${space}${letter}\u00ff`, limit: keysPerStep });
    return entries.map(({ key }) => key.slice(2));
  }

  /** Deletes some objects that nothing needs. It may run at any time. True if more may be left. */
  async emptyTrash(): Promise<boolean> {
    const { kv, store } = this.#parts;
    const trash = await this.#keys("t");
    if (trash.length === 0) return false;
    await kv.flush({ sync: true });
    for (const object of trash) await store.delete(object);
    kv.write(trash.map((object) => ({ key: `${space}t${object}`, value: null })));
    return trash.length === keysPerStep;
  }

  /**
   * Shrinks some packs. It runs alone, right after a commit. True if more may be left.
   * The packs take turns, because overwrites can mark the same ones again before each call.
   */
  async collect(): Promise<boolean> {
    const hasSkipped = this.#collected !== "";
    const runs = await this.#keys("c", this.#collected);
    const nextRun = this.#nextRun;
    for (const run of runs) {
      // A pack that cannot be read or written must not block the others.
      this.#set(`c${run}`, null);
      this.#collected = run;
      await this.#shrink(Number(run));
      if (this.#nextRun !== nextRun) return true;
    }
    if (runs.length < keysPerStep) this.#collected = "";
    return hasSkipped || runs.length === keysPerStep;
  }

  async #shrink(run: number): Promise<void> {
    const { state, kv } = this.#parts;
    const table = kv.get(`${space}p${run}`);
    const pack = table === null ? null : new Pack(table);
    if (pack === null || 2 * (state.logRun(run)?.liveBytes ?? 0) > pack.sizeBytes) return;
    // The counter only suggests the work. The files themselves decide what stays.
    const live = pack.blocks().filter(({ ino, fileOffsetBytes, lengthBytes, entryIndex }) => {
      const inode = state.inode(ino);
      return (
        inode !== null &&
        locate(state, inode, fileOffsetBytes, lengthBytes).some(({ source }) => source.kind === "log" && source.entryIndex === entryIndex)
      );
    });
    if (2 * live.reduce((sum, block) => sum + block.lengthBytes, 0) > pack.sizeBytes) return;
    if (live.length === 0) this.#set(`p${run}`, null);
    else {
      const [{ packOffsetBytes: begin }, last] = [live[0] as PlacedBlock, live.at(-1) as PlacedBlock];
      const bytes = Buffer.allocUnsafeSlow(last.packOffsetBytes + last.lengthBytes - begin);
      if (!(await this.fetch(pack, live, begin, bytes))) return;
      await this.#put(
        run,
        live,
        live.map((block) => bytes.subarray(block.packOffsetBytes - begin).subarray(0, block.lengthBytes)),
      );
    }
    this.#set(`t${pack.object}`, mark);
  }
}

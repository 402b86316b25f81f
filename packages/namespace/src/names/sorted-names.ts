/**
 * The names of directories in the order of their paths: by bytes, with "/" behind a directory. The
 * store has them in the order of a hash, so the first question reads the whole directory. The
 * result stays in memory and follows every change, and later pages cost only what they hold.
 *
 *     line: | name | "/" for a directory | NUL | directory entry as in the store |
 *
 * Invariant: an order that is ready has exactly the lines of its directory in [begin, end).
 * That is the whole directory, unless it is too large for the budget.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { decodeDirent, encodeDirent } from "../format/record-format.ts";
import { SortedKeys } from "../kv/sorted-keys.ts";
import type { KvState } from "../state/kv-state.ts";
import type { Dirent } from "../state/records.ts";
import { listDirectory } from "../state/state-scans.ts";
import { nameCookie } from "./cookie.ts";

export interface SortedNamesOptions {
  /** For all directories. The one that nobody asked about for longest goes first. */
  readonly bytesMax: number;
  /** A directory that is being read may have this much, whatever the others take. */
  readonly ownBytesMin: number;
  /** A smaller directory is read for each question, so a walk does not push large ones out. */
  readonly keptNamesMin: number;
  /** Other work goes on between two scans of so many names. */
  readonly scanNames: number;
}

export interface SortedDirents {
  readonly entries: readonly (Dirent & { readonly name: Name })[];
  /** False promises at least one entry. */
  readonly isEnd: boolean;
}

const defaults: SortedNamesOptions = { bytesMax: 192 << 20, ownBytesMin: 1 << 20, keptNamesMin: 256, scanNames: 2_048 };
/** The head of a string, and its place in a list. */
const lineOverheadBytes = 32;
/** Above every string of bytes. */
const noEnd = "\u0100";

export function sortKeyOf(name: Name, kind: Dirent["kind"]): string {
  return kind === "directory" ? `${name}/` : name;
}

/** A buffer makes one flat string. Joined or sliced strings would keep their sources alive. */
function lineOf(name: Name, dirent: Dirent): string {
  const key = sortKeyOf(name, dirent.kind);
  const value = encodeDirent(dirent);
  const line = Buffer.allocUnsafe(key.length + 1 + value.length);
  line[line.write(key, "latin1")] = 0;
  line.set(value, key.length + 1);
  return line.toString("latin1");
}

function keyOfLine(line: string): string {
  return line.slice(0, line.indexOf("\0"));
}

function entryOf(line: string): SortedDirents["entries"][number] {
  const key = keyOfLine(line);
  const { ino, kind } = decodeDirent(Buffer.from(line.slice(key.length + 1), "latin1"));
  return { name: (kind === "directory" ? key.slice(0, -1) : key) as Name, ino, kind };
}

class Order {
  /** Another one takes its place when the server gets a snapshot. */
  readonly state: KvState;
  #lines = new SortedKeys();
  #begin = "";
  #end = noEnd;
  sizeBytes = 0;
  count = 0;
  /** Null when it is ready. */
  reading: Promise<void> | null = null;
  /** The names that have changed during one scan. */
  readonly changed: Set<Name> = new Set();

  constructor(state: KvState) {
    this.state = state;
  }

  /** The name must be new. */
  add(name: Name, dirent: Dirent): void {
    const line = lineOf(name, dirent);
    if (line < this.#begin || line >= this.#end) return;
    this.#lines.add(line);
    this.sizeBytes += line.length + lineOverheadBytes;
    this.count++;
  }

  set(name: Name, dirent: Dirent | null): void {
    for (const key of [name, `${name}/`])
      for (const line of this.#lines.within({ begin: `${key}\0`, end: `${key}\x01`, limit: 1 })) this.#delete(line);
    if (dirent !== null) this.add(name, dirent);
  }

  #delete(line: string): void {
    this.#lines.delete(line);
    this.sizeBytes -= line.length + lineOverheadBytes;
    this.count--;
  }

  /**
   * Gives up the last lines, but not the only one. If it has lines before `from`, it gives up all
   * and returns false: to delete millions of them one by one would stop the server for seconds.
   */
  shrink(sizeBytes: number, from: string): boolean {
    if (this.sizeBytes > sizeBytes && from > this.#begin) {
      [this.#lines, this.#begin, this.#end, this.sizeBytes, this.count] = [new SortedKeys(), from, noEnd, 0, 0];
      return false;
    }
    while (this.sizeBytes > sizeBytes && this.count > 1) {
      const line = this.#lines.last as string;
      this.#delete(line);
      this.#end = keyOfLine(line);
    }
    return true;
  }

  /** Null if it does not know. */
  page(from: string, limit: number): SortedDirents | null {
    if (from < this.#begin) return null;
    const lines = this.#lines.within({ begin: from, end: noEnd, limit: limit + 1 });
    const isEnd = lines.length <= limit && this.#end === noEnd;
    return lines.length === 0 && !isEnd ? null : { entries: lines.slice(0, limit).map(entryOf), isEnd };
  }
}

export class SortedNames {
  readonly #options: SortedNamesOptions;
  /** In the order in which they were asked about. */
  readonly #orders: Map<InodeNumber, Order> = new Map();

  constructor(options: Partial<SortedNamesOptions> = {}) {
    this.#options = { ...defaults, ...options };
  }

  get sizeBytes(): number {
    let sizeBytes = 0;
    for (const order of this.#orders.values()) sizeBytes += order.sizeBytes;
    return sizeBytes;
  }

  /** Up to `limit` entries whose sort key is `from` or later. `from` has no NUL. */
  async page(state: KvState, parent: InodeNumber, from: string, limit: number): Promise<SortedDirents> {
    this.#listenTo(state);
    for (;;) {
      let order = this.#orders.get(parent);
      if (order?.state === state && order.reading !== null) {
        await order.reading;
        continue;
      }
      this.#orders.delete(parent);
      const known = order?.state === state ? order.page(from, limit) : null;
      if (order !== undefined && known !== null) {
        this.#orders.set(parent, order);
        return known;
      }
      order = new Order(state);
      this.#orders.set(parent, order);
      const page = await this.#read(order, parent, from, limit);
      if (page !== null) return page;
    }
  }

  /** What was kept of a state is void if somebody else has heard its changes meanwhile. */
  #listenTo(state: KvState): void {
    if (state.onDirent === this.#note) return;
    for (const [parent, order] of this.#orders) if (order.state === state) this.#orders.delete(parent);
    state.onDirent = this.#note;
  }

  readonly #note = (state: KvState, parent: InodeNumber, name: Name, dirent: Dirent | null): void => {
    const order = this.#orders.get(parent);
    if (order?.state !== state) return;
    if (order.reading !== null) return void order.changed.add(name);
    order.set(name, dirent);
    if (order.count === 0) this.#orders.delete(parent);
    else if (dirent !== null && order.count % this.#options.keptNamesMin === 0) this.#makeRoom(order, "");
  };

  /** Null if the order was given up meanwhile. */
  async #read(order: Order, parent: InodeNumber, from: string, limit: number): Promise<SortedDirents | null> {
    const { scanNames, keptNamesMin } = this.#options;
    // Who waits for a read that fails tries it again, and gets the error itself.
    const { promise, resolve } = Promise.withResolvers<void>();
    order.reading = promise;
    let isKept = false;
    try {
      for (let cookie = 0; cookie !== Infinity;) {
        const page = await listDirectory(order.state, parent, cookie, scanNames);
        if (this.#orders.get(parent) !== order) return null;
        cookie = page.length < scanNames ? Infinity : (page.at(-1)?.cookie ?? Infinity);
        for (const entry of page) order.add(entry.name, entry);
        // A later scan sees the changes of the other names.
        for (const name of order.changed) if (nameCookie(name) <= cookie) order.set(name, order.state.dirent(parent, name));
        order.changed.clear();
        if (!this.#makeRoom(order, from)) cookie = 0;
      }
      isKept = order.count >= keptNamesMin;
      return order.page(from, limit);
    } finally {
      order.reading = null;
      resolve();
      if (!isKept && this.#orders.get(parent) === order) this.#orders.delete(parent);
    }
  }

  /** False if `growing` must be read again. */
  #makeRoom(growing: Order, from: string): boolean {
    let excessBytes = this.sizeBytes - this.#options.bytesMax;
    for (const [parent, order] of this.#orders) {
      if (excessBytes <= 0) break;
      if (order === growing || order.reading !== null) continue;
      this.#orders.delete(parent);
      excessBytes -= order.sizeBytes;
    }
    return excessBytes <= 0 || growing.shrink(Math.max(growing.sizeBytes - excessBytes, this.#options.ownBytesMin), from);
  }
}

/**
 * Counts what programs do, by user, directory and file, for `cfs top`.
 *
 * Invariants: it counts only while a server asks for reports. Otherwise `counting` is null, and a
 * call of the vfs pays one comparison. Each table has a maximum: when it is full, its lighter half
 * goes. So a heavy row stays, however many light ones pass.
 */
import { loadRowsMax, weightOfLoad } from "@cfs/core";
import type { Clock, InodeNumber, LoadReport, LoadRow } from "@cfs/core";
import type { Awaitable, Caller, Entry, ReadResult } from "../ports/vfs.ts";

/** Without a question for so long, nobody watches any more. */
const watchedMs = 5_000;
const tableRowsMax = 1_024;
const parentsMax = 32_768;
/** A kernel that allows id-mapped mounts names only the thread in most requests. */
const unnamedId = 0xffff_ffff;
/** In each report. Each one reads a file of /proc. */
const userSearchesMax = 512;
const threadsMax = 8_192;

/** What only the front end knows. Each returns undefined where it does not. */
export interface LoadHints {
  directoryOf(ino: InodeNumber): InodeNumber | undefined;
  userOf(threadId: number): number | undefined;
}

type Row = { -readonly [Name in keyof LoadRow]: LoadRow[Name] };

class HeavyRows {
  #rows = new Map<string, Row>();
  /** Most calls go where the last one went. */
  #last: Row | null = null;

  add(uid: number, ino: number, readBytes: number, writtenBytes: number): void {
    const row = this.#last?.uid === uid && this.#last.ino === ino ? this.#last : this.#rowOf(uid, ino);
    row.operations++;
    row.readBytes += readBytes;
    row.writtenBytes += writtenBytes;
    this.#last = row;
  }

  #rowOf(uid: number, ino: number): Row {
    const key = `${uid} ${ino}`;
    const known = this.#rows.get(key);
    if (known !== undefined) return known;
    if (this.#rows.size >= tableRowsMax) this.#rows = new Map(this.#heaviest(tableRowsMax / 2));
    const row = { uid, ino, operations: 0, readBytes: 0, writtenBytes: 0 };
    this.#rows.set(key, row);
    return row;
  }

  #heaviest(count: number): [string, Row][] {
    return [...this.#rows].sort(([, one], [, other]) => weightOfLoad(other) - weightOfLoad(one)).slice(0, count);
  }

  take(): LoadRow[] {
    // A call is counted before it is judged, so its inode can be any number.
    const rows = this.#heaviest(loadRowsMax).flatMap(([, row]) => (Number.isSafeInteger(row.ino) && row.ino >= 0 ? [row] : []));
    this.#rows.clear();
    this.#last = null;
    return rows;
  }
}

export class LoadTables {
  readonly #hints: LoadHints | null;
  readonly #users = new HeavyRows();
  readonly #directories = new HeavyRows();
  readonly #strays = new HeavyRows();
  readonly #files = new HeavyRows();
  /** Of files that were looked up or made while somebody watched. */
  readonly #parents = new Map<number, number>();
  /** By thread. A number can pass to another user, so each report searches again. */
  readonly #uids = new Map<number, number>();
  readonly #searched = new Set<number>();
  #total = { operations: 0, readBytes: 0, writtenBytes: 0 };

  constructor(hints: LoadHints | null) {
    this.#hints = hints;
  }

  #uidOf({ uid, pid }: Pick<Caller, "uid" | "pid">): number {
    if (uid !== unnamedId) return uid;
    if (!this.#searched.has(pid) && this.#searched.size < userSearchesMax) {
      this.#searched.add(pid);
      const found = this.#hints?.userOf(pid);
      if (this.#uids.size >= threadsMax) this.#uids.clear();
      if (found !== undefined) this.#uids.set(pid, found);
    }
    return this.#uids.get(pid) ?? unnamedId;
  }

  #add(uid: number, table: HeavyRows, ino: number, readBytes: number, writtenBytes: number): void {
    this.#total.operations++;
    this.#total.readBytes += readBytes;
    this.#total.writtenBytes += writtenBytes;
    this.#users.add(uid, 0, readBytes, writtenBytes);
    table.add(uid, ino, readBytes, writtenBytes);
  }

  inDirectory(caller: Caller, directory: InodeNumber): void {
    this.#add(this.#uidOf(caller), this.#directories, directory, 0, 0);
  }

  onFile(caller: Caller, ino: InodeNumber, writtenBytes = 0): void {
    this.#onFile(this.#uidOf(caller), ino, 0, writtenBytes);
  }

  #onFile(uid: number, ino: InodeNumber, readBytes: number, writtenBytes: number): void {
    const parent = this.#parents.get(ino) ?? this.#hints?.directoryOf(ino);
    this.#add(uid, parent === undefined ? this.#strays : this.#directories, parent ?? ino, readBytes, writtenBytes);
    if (readBytes + writtenBytes > 0) this.#files.add(uid, ino, readBytes, writtenBytes);
  }

  /** A read ends at the end of the file, so only its result has its length. */
  reading(caller: Caller, ino: InodeNumber, result: Awaitable<ReadResult>): void {
    const uid = this.#uidOf(caller);
    const count = ({ lengthBytes }: ReadResult): void => this.#onFile(uid, ino, lengthBytes, 0);
    if (result instanceof Promise) result.then(count, () => this.#onFile(uid, ino, 0, 0));
    else count(result);
  }

  /** Counts a call that finds or makes a name, learns its inode, and returns its result. */
  naming<Found extends Entry | { readonly entry: Entry }>(
    caller: Caller,
    directory: InodeNumber,
    result: Awaitable<Found>,
  ): Awaitable<Found> {
    const learn = (found: Entry | { readonly entry: Entry }): void => {
      if (this.#parents.size >= parentsMax) this.#parents.clear();
      this.#parents.set(("entry" in found ? found.entry : found).attributes.ino, directory);
    };
    this.inDirectory(caller, directory);
    // The caller gets the same promise, because it can withdraw a change by it. It hears of errors.
    if (result instanceof Promise) result.then(learn, () => undefined);
    else learn(result);
    return result;
  }

  take(elapsedMs: number): LoadReport {
    const total = this.#total;
    this.#searched.clear();
    this.#total = { operations: 0, readBytes: 0, writtenBytes: 0 };
    const [users, directories, strays, files] = [this.#users.take(), this.#directories.take(), this.#strays.take(), this.#files.take()];
    return { elapsedMs, total, users, directories, strays, files };
  }
}

export class LoadMeter {
  counting: LoadTables | null = null;
  hints: LoadHints | null = null;
  readonly #clock: Clock;
  #takenMs = 0;
  #cancel: () => void = () => undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** What was counted since the last call. The first call begins to count. */
  take(): LoadReport {
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = this.counting === null ? 0 : Math.ceil(nowMs - this.#takenMs);
    this.#takenMs = nowMs;
    this.#cancel();
    this.#cancel = this.#clock.after(watchedMs, () => (this.counting = null));
    this.counting ??= new LoadTables(this.hints);
    return this.counting.take(elapsedMs);
  }
}

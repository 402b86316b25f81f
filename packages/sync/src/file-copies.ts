/**
 * Makes an entry that is no directory equal to its source.
 *
 * Invariant: a file of the target with several names is replaced, and never changed. Its other
 * names may belong to an older backup.
 */
import { CfsError } from "@cfs/core";
import { isDirectory, isFile } from "./folder.ts";
import type { Entry, Folder, Piece, WholeFile } from "./folder.ts";
import { digestOf } from "./pieces.ts";
import type { Run } from "./run.ts";

export interface Pair {
  readonly source: Folder;
  /** Null in a dry run, if it does not exist. */
  readonly target: Folder | null;
}

/** The copy of a file with several names. `linkId` is empty if it is new. */
type Copy = Pick<Entry, "linkId"> & { readonly path: string };

const linkedFilesMax = 4_000_000;

export class FileCopies {
  readonly #run: Run;
  /** By the `linkId` of the source. Null while no name has got a copy. */
  readonly #copies: Map<string, Promise<Copy | null>> = new Map();
  /** The files of the target that are the copy of one source, and so cannot be that of another. */
  readonly #taken: Set<string> = new Set();

  constructor(run: Run) {
    this.#run = run;
  }

  /** Of small files that are new and have one name. Returns those that are left to `copy`. */
  async copyWhole(pair: Pair, entries: readonly Entry[]): Promise<Entry[]> {
    const contents = (await pair.source.readWhole?.(entries)) ?? [];
    const files = entries.flatMap((entry, index): WholeFile[] => (contents[index] ? [{ entry, bytes: contents[index] }] : []));
    await this.#run.options.pace?.(files.reduce((sum, { bytes }) => sum + bytes.length, 0));
    const areAdded = (await pair.target?.addWhole?.(files)) ?? [];
    const added = new Set(files.filter((_, index) => areAdded[index]).map(({ entry }) => entry));
    for (const entry of added) {
      const path = pair.source.path + entry.name;
      this.#run.did("copy", path);
      this.#run.result.copiedBytes += entry.sizeBytes;
      if (this.#run.options.checks) await this.#run.attempt(path, () => this.#check(pair, entry, () => undefined));
      this.#run.advance(entry.sizeBytes);
    }
    return entries.filter((entry) => !added.has(entry));
  }

  /** True if `copy` would have nothing to do. Then the entry is counted. */
  skips({ target }: Pair, from: Entry, there: Entry): boolean {
    if (this.#run.options.checks || isDirectory(from) || from.linkId !== "" || there.linkId !== "") return false;
    if (target?.difference(from, there) !== "none") return false;
    this.#run.result.unchangedCount++;
    this.#run.advance(from.sizeBytes);
    return true;
  }

  /** The names of one file take their turns. */
  async copy(pair: Pair, from: Entry, there: Entry | null): Promise<unknown> {
    if (from.linkId === "" || (pair.target !== null && pair.target.link === undefined)) return this.#firstName(pair, from, there);
    if (this.#copies.size >= linkedFilesMax && !this.#copies.has(from.linkId)) {
      await this.#firstName(pair, from, there);
      throw new CfsError("TOO_MANY_LINKS", `its copy is no hard link, because ${linkedFilesMax} other files have links`);
    }
    const before = this.#copies.get(from.linkId) ?? Promise.resolve(null);
    const named = before.then((copy) => (copy === null ? this.#firstName(pair, from, there) : this.#furtherName(pair, from, there, copy)));
    this.#copies.set(
      from.linkId,
      named.catch(() => before),
    );
    return named;
  }

  async #furtherName({ source, target }: Pair, from: Entry, there: Entry | null, copy: Copy): Promise<Copy> {
    if (copy.linkId !== "" && there?.linkId === copy.linkId) this.#run.result.unchangedCount++;
    else {
      if (!this.#run.options.isDryRun) await target?.link?.(copy.path, from);
      this.#run.did("copy", source.path + from.name);
    }
    this.#run.advance(from.sizeBytes);
    return copy;
  }

  async #firstName(pair: Pair, from: Entry, there: Entry | null): Promise<Copy> {
    const { source, target } = pair;
    const { options, result } = this.#run;
    const path = source.path + from.name;
    let difference = there === null || target === null ? "content" : target.difference(from, there);
    if (there !== null && there.linkId !== "" && target?.link !== undefined) {
      if (difference !== "none" || this.#taken.has(there.linkId)) difference = "content";
      else if (this.#taken.size < linkedFilesMax) this.#taken.add(there.linkId);
    }
    let doneBytes = 0;
    const reach = (endBytes: number): void => {
      this.#run.advance(Math.max(0, endBytes - doneBytes));
      doneBytes = Math.max(doneBytes, endBytes);
    };
    const copied = (endBytes: number, lengthBytes: number): void => {
      result.copiedBytes += lengthBytes;
      reach(endBytes);
    };
    if (difference === "content") {
      if (options.isDryRun) result.copiedBytes += from.sizeBytes;
      else await target?.put(from, (fromBytes) => this.#watched(source.read(from, fromBytes), copied), there !== null);
      this.#run.did("copy", path);
    } else if (difference === "attributes" && there !== null) {
      if (!options.isDryRun) await target?.setAttributes(from, there);
      this.#run.did("update", path);
    } else result.unchangedCount++;
    if (options.checks && isFile(from) && !(options.isDryRun && difference === "content"))
      await this.#run.attempt(path, () => this.#check(pair, from, reach));
    reach(from.sizeBytes);
    return { path, linkId: difference === "content" ? "" : (there?.linkId ?? "") };
  }

  async *#watched(pieces: AsyncIterable<Piece>, onPiece: (endBytes: number, lengthBytes: number) => void): AsyncGenerator<Piece> {
    for await (const piece of pieces) {
      await this.#run.options.pace?.(piece.bytes.length);
      this.#run.mustGoOn();
      onPiece(piece.offsetBytes + piece.bytes.length, piece.bytes.length);
      yield piece;
    }
  }

  /** It repairs nothing, because the damaged one may be the source. */
  async #check({ source, target }: Pair, from: Entry, reach: (endBytes: number) => void): Promise<void> {
    const [there] = (await target?.describe([from.name])) ?? [];
    if (there instanceof CfsError) throw there;
    if (!there || !target) throw new CfsError("NOT_FOUND", "another program has deleted its copy");
    const digests = [source.read(from, 0), target.read(there, 0)].map((pieces) => digestOf(this.#watched(pieces, reach)));
    await Promise.allSettled(digests);
    const [original, copy] = await Promise.all(digests);
    if (original !== copy || there.sizeBytes !== from.sizeBytes)
      throw new CfsError("CORRUPT", "the copy has other bytes than the source; if the source is right, delete the copy and sync again");
    this.#run.result.checkedCount++;
  }
}

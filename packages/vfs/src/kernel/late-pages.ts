/**
 * Dirty pages that the kernel still has when all leases end, in an outage or with a worker.
 *
 * The kernel writes whole pages back, and nothing is left to tell which bytes a program has
 * changed. So such a page is a late change of its file. Its basis is the inode as this mount last
 * saw it.
 * Invariant: a late page is stored in its file only if no other mount has changed that file since.
 */
import { CfsError } from "@cfs/core";
import type { IdRange, InodeNumber } from "@cfs/core";
import type { Caller, Inode } from "@cfs/namespace";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import type { Conflicts } from "../conflicts/conflicts.ts";
import { LostFound } from "../conflicts/lost-found.ts";
import type { HandOver } from "../hand-over/hand-over.ts";
import type { LatchedErrors } from "../hand-over/latched-errors.ts";
import type { Shelf } from "../hand-over/shelves.ts";
import type { SeenInode } from "../ports/basis.ts";
import { allPagesOf } from "./kernel-pages.ts";
import type { KernelPages } from "./kernel-pages.ts";

export interface LatePagesParts {
  readonly state: PartialState;
  readonly commands: CommandRunner;
  readonly attempts: Pick<Attempts, "gate">;
  readonly kernelPages: KernelPages;
  readonly errors: () => LatchedErrors;
  readonly conflicts: () => Conflicts;
  /** Inside a step. */
  readonly writeCopy: (copy: Inode, offsetBytes: number, bytes: Uint8Array, caller: Caller) => void;
  readonly ids?: IdRange | null | undefined;
  readonly handOver?: HandOver | undefined;
}

/** An open file of which the kernel may have dirty pages. */
interface Watched {
  readonly ino: InodeNumber;
  /**
   * The last two versions that this mount has seen, the newer one first. A worker can end before it
   * keeps the command between them. Empty if an earlier release has opened the file.
   */
  readonly versions: number[];
  /** How often this mount has found a change of another one. */
  foreignCount: number;
  /** How often the leases have ended. */
  endCount: number;
  /** The drops after such an end that are under way, and `foreignCount` before the first. */
  dropCount: number;
  foreignCountAtEnd: number;
  /** The file below lost+found for the pages with that `foreignCount`. */
  copy: { readonly ino: InodeNumber; readonly foreignCount: number; readonly error: CfsError } | null;
}

/** When a page was last known to be true. */
export interface PageOrigin {
  readonly file: Watched;
  readonly foreignCount: number;
  readonly endCount: number;
}

/** The fields that `isAsSeen` compares. */
const versionFields = ["ctimeSec", "ctimeNsec", "mtimeSec", "mtimeNsec", "sizeBytes"] as const;
const reason = "another mount has changed the file while this one had dirty pages of it";

function hasVersionAt(versions: readonly number[], at: number, inode: SeenInode): boolean {
  return versionFields.every((field, index) => versions[at + index] === inode[field]);
}

export class LatePages {
  readonly #parts: LatePagesParts;
  readonly #files: Map<InodeNumber, Watched> = new Map();
  /** By inode: its `versions`. */
  readonly #shelf: Shelf | undefined;
  /** Each ends the doubt about a file of the worker before. */
  readonly #inherited: Map<InodeNumber, () => void> = new Map();
  /** Kept while a step runs again, so that it makes only one directory. */
  #lostFound: LostFound | null = null;

  constructor(parts: LatePagesParts) {
    this.#parts = parts;
    this.#shelf = parts.handOver?.shelf("versions");
    parts.kernelPages.onAbandon = (ino) => this.#doubt(ino);
    parts.commands.onChanged = (ino, before) => this.#changed(ino, before);
  }

  /** Inside the step of an open. */
  watch(inode: Inode): void {
    if (!this.#files.has(inode.ino)) this.#add(inode.ino, []);
    this.see(inode);
  }

  #add(ino: InodeNumber, versions: number[]): void {
    this.#files.set(ino, { ino, versions, foreignCount: 0, endCount: 0, dropCount: 0, foreignCountAtEnd: 0, copy: null });
  }

  closed(ino: InodeNumber): void {
    if (this.#files.delete(ino)) this.#shelf?.delete(ino);
  }

  /** The worker before has had these files open. Their pages are late until `dropInherited`. */
  inherit(inos: ReadonlySet<InodeNumber>): void {
    for (const { key } of this.#shelf?.all() ?? []) if (!inos.has(key as InodeNumber)) this.#shelf?.delete(key);
    for (const ino of inos) {
      this.#add(ino, [...(this.#shelf?.get(ino)?.values ?? [])]);
      this.#inherited.set(ino, this.#doubt(ino));
    }
  }

  /** Call it when the requests of the kernel are answered again. Never rejects. */
  async dropInherited(): Promise<void> {
    const drops = [...this.#inherited].map(([ino, end]) => this.#parts.kernelPages.drop(allPagesOf(ino)).then(end));
    this.#inherited.clear();
    await Promise.all(drops);
  }

  /** The pages of the file are late until the result is called. */
  #doubt(ino: InodeNumber): () => void {
    const file = this.#files.get(ino);
    if (file === undefined) return () => undefined;
    file.endCount++;
    if (file.dropCount++ === 0) file.foreignCountAtEnd = file.foreignCount;
    return () => void file.dropCount--;
  }

  /** Inside a step that can fill pages or that changes the file, before the change. */
  see(inode: SeenInode): void {
    const file = this.#files.get(inode.ino);
    if (file === undefined || hasVersionAt(file.versions, 0, inode)) return;
    if (file.versions.length > 0 && !hasVersionAt(file.versions, versionFields.length, inode)) file.foreignCount++;
    this.#note(file, inode);
  }

  /** A redo passes old versions, and ends at the one that this mount has seen last. */
  #changed(ino: InodeNumber, before: SeenInode | null): void {
    const file = this.#files.size === 0 ? undefined : this.#files.get(ino);
    if (file === undefined || this.#parts.attempts.gate !== null) return;
    if (before !== null) this.see(before);
    const inode = this.#parts.state.peekInode(ino)?.inode;
    if (inode && !hasVersionAt(file.versions, 0, inode)) this.#note(file, inode);
  }

  #note({ ino, versions }: Watched, inode: SeenInode): void {
    if (versions.length === 0) for (const field of [...versionFields, ...versionFields]) versions.push(inode[field]);
    versions.copyWithin(versionFields.length, 0);
    versionFields.forEach((field, index) => (versions[index] = inode[field]));
    this.#shelf?.put(ino, versions);
  }

  /** Of a page that the kernel writes back now. */
  originOf(ino: InodeNumber): PageOrigin | null {
    const file = this.#files.get(ino);
    if (file === undefined) return null;
    if (file.dropCount > 0) return { file, foreignCount: file.foreignCountAtEnd, endCount: -1 };
    return { file, foreignCount: file.foreignCount, endCount: file.endCount };
  }

  isLate(origin: PageOrigin | null): boolean {
    return origin !== null && origin.endCount !== origin.file.endCount;
  }

  /** Inside the step that would store the page. */
  conflicts(origin: PageOrigin | null): origin is PageOrigin {
    if (origin === null || !this.isLate(origin)) return false;
    const inode = this.#inode(origin.file.ino);
    if (inode !== null) this.see(inode);
    return inode !== null && origin.file.foreignCount !== origin.foreignCount;
  }

  /** In the same step: the page goes below lost+found, and the next sync of its file fails. */
  keepAside({ file, foreignCount }: PageOrigin, offsetBytes: number, bytes: Uint8Array): void {
    const { commands, state, ids = null, writeCopy } = this.#parts;
    const inode = this.#inode(file.ino) as Inode;
    const owner = { uid: inode.uid, gid: inode.gid, groups: null };
    if (file.copy?.foreignCount !== foreignCount || this.#inode(file.copy.ino) === null) {
      const conflicts = this.#parts.conflicts();
      const lostFound = (this.#lostFound ??= new LostFound({ state, commands, ids }));
      conflicts.mustKnowName(file.ino);
      const place = conflicts.placeOf(file.ino);
      const shelter = commands.changing(() => lostFound.shelter(place.name, owner));
      const ino = commands.changing(() => lostFound.makeFile(shelter, file.ino, inode, owner));
      this.#lostFound = null;
      file.copy = { ino, foreignCount, error: new CfsError("IO", `${reason}; the data of this mount is in ${shelter.path}`) };
      conflicts.report({ ino: file.ino, place, reason, keptAt: shelter.path });
    }
    writeCopy(this.#inode(file.copy.ino) as Inode, offsetBytes, bytes, owner);
    this.#parts.errors().latch(file.ino, file.copy.error);
  }

  #inode(ino: InodeNumber): Inode | null {
    return this.#parts.commands.changing(() => this.#parts.state.inode(ino));
  }
}

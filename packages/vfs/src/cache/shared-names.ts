/**
 * The names that this mount knows in directories which it shares with other writers.
 *
 * Invariant: a record is here only while the mount has had both the lease on its name and the
 * shared lease on its directory without a break. A mount that has the whole directory asks for no
 * names. Records are not evicted: their leases go back soon (directory-shares.ts).
 */
import type { InodeNumber, LeaseKey, Name } from "@cfs/core";
import type { Dirent } from "@cfs/namespace";
import type { ProvenNames } from "./proven-names.ts";

interface SharedName {
  readonly parent: InodeNumber;
  readonly name: Name;
  dirent: Dirent | null;
}

/** What one lease covers. */
interface LeasedNames {
  /** More than one only if their hashes are equal. */
  records: SharedName[];
  /** The last command that has changed one. It outlives the records: the release waits for it. */
  seq: number;
}

export class SharedNames {
  readonly #proven: Pick<ProvenNames, "add">;
  readonly #byKey: Map<LeaseKey, LeasedNames> = new Map();
  /** The directories that may have records. */
  readonly #parents: Set<LeaseKey> = new Set();

  constructor(proven: Pick<ProvenNames, "add">) {
    this.#proven = proven;
  }

  /** Undefined if nothing is known. */
  get(key: LeaseKey, parent: InodeNumber, name: Name): Dirent | null | undefined {
    return this.#find(key, parent, name)?.dirent;
  }

  /** The files behind the names of one lease. */
  filesOf(key: LeaseKey): InodeNumber[] {
    return this.#byKey.get(key)?.records.flatMap(({ dirent }) => (dirent?.kind === "file" ? dirent.ino : [])) ?? [];
  }

  seqOf(key: LeaseKey): number {
    return this.#byKey.size === 0 ? 0 : (this.#byKey.get(key)?.seq ?? 0);
  }

  /** A change by a command. */
  set(key: LeaseKey, record: SharedName, seq: number): void {
    const known = this.#find(key, record.parent, record.name);
    if (known === undefined) this.#add(key, record);
    else known.dirent = record.dirent;
    this.#of(key).seq = seq;
  }

  /** What the server has said, knowing the commands up to `askedSeq`. */
  learn(key: LeaseKey, record: SharedName, askedSeq: number): void {
    if (this.seqOf(key) <= askedSeq && this.#find(key, record.parent, record.name) === undefined) this.#add(key, record);
  }

  /** The lease on a name or on a directory has ended. */
  drop(key: LeaseKey): void {
    for (const record of this.#byKey.get(key)?.records ?? []) this.#prove(record);
    this.#byKey.delete(key);
    if (!this.#parents.delete(key)) return;
    for (const names of this.#byKey.values()) {
      for (const record of names.records) if (record.parent === key) this.#prove(record);
      names.records = names.records.filter(({ parent }) => parent !== key);
    }
  }

  /** The records may be wrong. Nothing stays of the keys whose leases have ended. */
  voidAll(isHeld: (key: LeaseKey) => boolean): void {
    this.#parents.clear();
    for (const [key, names] of this.#byKey) {
      if (isHeld(key)) names.records = [];
      else this.#byKey.delete(key);
    }
  }

  #prove({ parent, name, dirent }: SharedName): void {
    if (dirent !== null) this.#proven.add(parent, name, dirent.ino);
  }

  #find(key: LeaseKey, parent: InodeNumber, name: Name): SharedName | undefined {
    return this.#byKey.get(key)?.records.find((record) => record.parent === parent && record.name === name);
  }

  #add(key: LeaseKey, record: SharedName): void {
    this.#of(key).records.push(record);
    this.#parents.add(record.parent);
  }

  #of(key: LeaseKey): LeasedNames {
    const names = this.#byKey.get(key) ?? { records: [], seq: 0 };
    this.#byKey.set(key, names);
    return names;
  }
}

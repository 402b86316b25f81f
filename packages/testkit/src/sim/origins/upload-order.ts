/**
 * The order that a bucket must see: before it gets a deletion or a rename, it has each file that
 * the program had written below that directory, and has left alone since.
 */
import { hash } from "node:crypto";
import { SafetyViolation } from "../violation.ts";

interface Written {
  readonly path: string;
  readonly bytes: Buffer;
}

/**
 * Of the calls that first brought some bytes to a path, and first took a file away from it then.
 */
interface Stay {
  readonly beforeArrival: readonly Written[];
  beforeDeparture?: readonly Written[];
}

export class UploadOrder {
  /** By path, while no later call has begun that changes it. */
  readonly #written = new Map<string, Written>();
  /** By path, and by the hash of the bytes. */
  readonly #stays = new Map<string, Map<string, Stay>>();

  /** Before each call that changes these files. */
  touch(paths: readonly string[]): void {
    for (const path of paths) this.#written.delete(path);
  }

  /** The file is synced and closed. */
  wrote(path: string, bytes: Buffer): void {
    this.#written.set(path, { path, bytes });
  }

  /** Before the call. `isOrdered`: it renames this one file. */
  arrive(path: string, bytes: Buffer, isOrdered: boolean): void {
    const stays = this.#stays.get(path) ?? new Map<string, Stay>();
    this.#stays.set(path, stays);
    if (!stays.has(hash("md5", bytes))) stays.set(hash("md5", bytes), { beforeArrival: isOrdered ? this.#beside(path) : [] });
  }

  /** Before the call. `isOrdered`: it removes or renames this one file. */
  depart(path: string, isOrdered: boolean): void {
    for (const stay of this.#stays.get(path)?.values() ?? []) stay.beforeDeparture ??= isOrdered ? this.#beside(path) : [];
  }

  #beside(path: string): Written[] {
    const directory = path.slice(0, path.lastIndexOf("/") + 1);
    return [...this.#written.values()].filter((one) => one.path.startsWith(directory));
  }

  /**
   * The bucket is about to get `bytes`, or with null to lose `old`. Returns the count of checks.
   */
  check(path: string, bytes: Uint8Array | null, old: Buffer | undefined, objectAt: (path: string) => Buffer | undefined): number {
    const stay = this.#stays.get(path)?.get(hash("md5", bytes ?? old ?? ""));
    const earlier = ((bytes === null ? stay?.beforeDeparture : stay?.beforeArrival) ?? []).filter(
      (one) => this.#written.get(one.path) === one,
    );
    const lacking = earlier.find((one) => objectAt(one.path)?.equals(one.bytes) !== true);
    if (lacking !== undefined)
      throw new SafetyViolation(
        "earlier uploads come first",
        `${path} is ${bytes === null ? "deleted" : "renamed"} before ${lacking.path} has arrived`,
      );
    return earlier.length;
  }
}

/**
 * Recognises NFS mounts below a shared directory, without a call to their server. That server can
 * be this gateway, which would wait for itself for ever.
 */
import { readFileSync } from "node:fs";
import { mountOf, rethrow } from "./system-calls.ts";

export class NfsMounts {
  readonly #own: number;
  readonly #isNfs = new Map<number, boolean>();

  constructor(directory: number) {
    this.#own = mountOf(directory);
  }

  has(fd: number): boolean {
    try {
      const mount = mountOf(fd);
      if (mount === this.#own) return false;
      if (!this.#isNfs.has(mount))
        this.#isNfs.set(mount, new RegExp(`^${mount} .* - nfs4? `, "m").test(readFileSync("/proc/self/mountinfo", "latin1")));
      return this.#isNfs.get(mount) === true;
    } catch (reason) {
      return rethrow(reason);
    }
  }

  /** The kernel gives the id of an old mount to a new one, so answers must not get old. */
  forget(): void {
    this.#isNfs.clear();
  }
}

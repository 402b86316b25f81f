/**
 * Tells the server which files of cache directories are opened, because it removes those first that
 * were not used for longest. Access times cannot do that: a mount changes them only under a lease
 * to write, and a read from the kernel's pages reaches nobody.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import { cacheName, isCached } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Remote } from "../ports/remote.ts";

/** A file is reported once in so long. */
const periodMs = 250;
const underWayMax = 4_096;

export class UseReports {
  readonly #parts: { readonly remote: Pick<Remote, "fetchXattr">; readonly clock: Clock };
  readonly #reported = new Set<InodeNumber>();
  #periodEndMs = 0;
  #underWayCount = 0;

  constructor(remote: Pick<Remote, "fetchXattr">, clock: Clock) {
    this.#parts = { remote, clock };
  }

  opened(inode: Inode): void {
    if (!isCached(inode) || this.#underWayCount >= underWayMax) return;
    const nowMs = this.#parts.clock.monotonicMs();
    if (nowMs >= this.#periodEndMs) {
      this.#reported.clear();
      this.#periodEndMs = nowMs + periodMs;
    }
    if (this.#reported.has(inode.ino)) return;
    this.#reported.add(inode.ino);
    this.#underWayCount++;
    // A lost report only lets the file go sooner.
    const ended = (): void => void this.#underWayCount--;
    this.#parts.remote.fetchXattr(inode.ino, cacheName).then(ended, ended);
  }
}

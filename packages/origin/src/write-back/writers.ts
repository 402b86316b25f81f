/**
 * Keeps a file out of the bucket while a program has it open to write, because its readers there
 * would get half of it.
 *
 * Invariant: the bytes of an upload are taken under a lease, in the turn that has found no writer.
 */
import { RecentMap } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { keyOf } from "@cfs/namespace";
import type { Errand } from "./errand.ts";

/** A program had the file open to write. */
export interface Writing {
  /** That was after this change, and after this time on the monotonic clock. */
  readonly serial: number;
  readonly seenMs: number;
  /** An earlier writer has left changes, so what came after its close still waits for the file. */
  readonly hasClosedChanges: boolean;
  /** It is empty, and its key has an object. Not even a flush sends it. */
  readonly isWithheld: boolean;
}

export class Writers {
  /** The next upload finds one again that is forgotten. */
  readonly #seen = new RecentMap<InodeNumber, Writing>(262_144);
  readonly #asked = new Set<InodeNumber>();

  /** As of the last question. */
  of(ino: InodeNumber): Writing | undefined {
    return this.#seen.get(ino);
  }

  /** For a file that had a writer. It takes no lease, so the writer goes on at full speed. */
  askAgain(errand: Errand, ino: InodeNumber): void {
    if (this.#asked.has(ino)) return;
    this.#asked.add(ino);
    errand.parts.node.own(this.#ask(errand, ino).finally(() => this.#asked.delete(ino)));
  }

  /** Undefined if the file has a writer. With `mayBeOpen` only if it is withheld. */
  whileWhole<Result>(errand: Errand, ino: InodeNumber, mayBeOpen: boolean, work: () => Promise<Result>): Promise<Result | undefined> {
    return errand.parts.node.underLeases([ino], async () => {
      const writing = mayBeOpen && !emptiesObject(errand, ino) ? null : await this.#ask(errand, ino);
      return writing === null ? work() : undefined;
    });
  }

  async #ask(errand: Errand, ino: InodeNumber): Promise<Writing | null> {
    const { engine, clock } = errand.parts.node.parts;
    const when = { serial: errand.state.origins.sums(errand.setting.id).serial, seenMs: clock.monotonicMs() };
    const sinceMs = await engine.sharing.writingSince(clock, ino);
    if (sinceMs === null) {
      this.#seen.delete(ino);
      return null;
    }
    const hasClosedChanges =
      sinceMs === "unknown" ? (this.of(ino)?.hasClosedChanges ?? true) : (errand.entry(ino)?.waiting?.firstMs ?? Infinity) < sinceMs;
    return this.#seen.set(ino, { ...when, hasClosedChanges, isWithheld: emptiesObject(errand, ino) });
  }
}

export function emptiesObject(errand: Errand, ino: InodeNumber): boolean {
  const inode = errand.state.inode(ino);
  const own = inode?.sizeBytes === 0 ? errand.own(keyOf(errand.state, inode) ?? "") : null;
  return own !== null && own.etag + own.token !== "";
}

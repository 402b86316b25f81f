/**
 * Knows which names are free in directories that this mount and others change in turns.
 *
 * Without it, each new file would cost a question to the server, because what is cached of a
 * directory goes with its lease. The set of all names that a directory may have stays here over the
 * turns of others. In the next turn it only lacks what came in meanwhile, which one short answer
 * brings.
 * Invariant: a set holds the cookie of every name that existed at its mark. Names that are gone may
 * stay in it: then the server is asked.
 */
import type { InodeNumber, NamesMark } from "@cfs/core";
import type { Remote } from "../remote.ts";
import { CookieSet } from "./cookie-set.ts";
import type { Question } from "./fetcher.ts";
import type { PartialState } from "./partial-state.ts";

export interface KeptNamesParts {
  readonly remote: Pick<Remote, "fetchNewNames">;
  readonly state: Pick<PartialState, "directory" | "peekInode" | "narrowDirectory">;
  /** Null while an answer could lack what this mount did itself. */
  readonly ask: () => Question | null;
  /** Whether the answer is still true of this directory. */
  readonly mayTake: (question: Question, parent: InodeNumber) => boolean;
}

interface Kept {
  /** Questions for single names of the directory while it has no set. */
  misses: number;
  cookies: CookieSet | null;
  mark: NamesMark;
  coming: Promise<void> | null;
}

/** Directories; the one that was used least recently goes first. */
const directoriesMax = 64;
/** A larger directory is not read as a whole. */
const entriesMax = 50_000;
/** The set comes after 4 single questions, and one more for this many entries. */
const entriesPerMiss = 400;
const unmarked: NamesMark = { watch: 0, position: 0 };

export class KeptNames {
  readonly #parts: KeptNamesParts;
  readonly #directories: Map<InodeNumber, Kept> = new Map();

  constructor(parts: KeptNamesParts) {
    this.#parts = parts;
  }

  /**
   * Nothing is known of a name here. A promise when it is worth to look again after it, null when
   * the server has to be asked for it.
   */
  noteMiss(parent: InodeNumber): Promise<void> | null {
    const kept = this.#use(parent);
    if (kept.coming !== null) return kept.coming;
    if (this.#parts.state.directory(parent)?.isNarrowed === true) return null;
    // The directory has grown. An answer with all its names might not fit a message.
    if (this.#entryCount(parent) > entriesMax) kept.cookies = null;
    if (kept.cookies === null && !this.#isWorthIt(parent, ++kept.misses)) return null;
    const question = this.#parts.ask();
    if (question === null) return null;
    kept.coming = this.#fetch(parent, kept, question).finally(() => (kept.coming = null));
    return kept.coming;
  }

  #use(parent: InodeNumber): Kept {
    const kept = this.#directories.get(parent) ?? { misses: 0, cookies: null, mark: unmarked, coming: null };
    this.#directories.delete(parent);
    this.#directories.set(parent, kept);
    if (this.#directories.size > directoriesMax) for (const oldest of this.#directories.keys()) return this.#forget(oldest, kept);
    return kept;
  }

  #forget(oldest: InodeNumber, used: Kept): Kept {
    this.#directories.delete(oldest);
    return used;
  }

  #entryCount(parent: InodeNumber): number {
    return this.#parts.state.peekInode(parent)?.inode?.entryCount ?? 0;
  }

  #isWorthIt(parent: InodeNumber, misses: number): boolean {
    const entryCount = this.#entryCount(parent);
    return entryCount <= entriesMax && misses >= 4 + entryCount / entriesPerMiss;
  }

  async #fetch(parent: InodeNumber, kept: Kept, question: Question): Promise<void> {
    const { mark, isWhole, cookies } = await this.#parts.remote.fetchNewNames(parent, kept.cookies === null ? unmarked : kept.mark);
    if (isWhole) kept.cookies = CookieSet.of(cookies, cookies.length);
    else for (const cookie of cookies) if (kept.cookies?.add(cookie) === false) kept.cookies = null;
    kept.mark = mark;
    kept.misses = 0;
    if (kept.cookies !== null && this.#parts.mayTake(question, parent)) this.#parts.state.narrowDirectory(parent, kept.cookies);
  }
}

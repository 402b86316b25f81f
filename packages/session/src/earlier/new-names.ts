/**
 * The names that came into a directory since a mount asked last. Only mounts before 0.5.0 ask.
 *
 * Mounts that take turns in a directory forget its records at the end of each turn. What they may
 * keep is a set of all names that exist: it only has to grow by those that others made meanwhile,
 * and a name that is not in it is free. A name stands for its cookie, which is a hash of it.
 * Invariant: a mark and the cookies after it hold the cookie of every name that came after the
 * mark. What is not known for certain is read from the state again.
 */
import type { InodeNumber, Name, NamesMark, NewNamesAnswer, Random } from "@cfs/core";
import { listDirectory, nameCookie } from "@cfs/namespace";
import type { KvState } from "@cfs/namespace";

interface Watch {
  readonly id: number;
  /** Another one takes its place when the server gets a snapshot. */
  readonly state: KvState;
  readonly cookies: number[];
}

export interface NewNamesOptions {
  /** The directory that nobody asked about for longest is forgotten first. */
  readonly directoriesMax: number;
  /** New names of one directory; beyond that the next question is answered with all names. */
  readonly newNamesMax: number;
}

const defaults: NewNamesOptions = { directoriesMax: 64, newNamesMax: 16_384 };
const pageEntries = 1_024;

export class NewNames {
  readonly #random: Random;
  readonly #options: NewNamesOptions;
  /** In the order in which they were asked about. */
  readonly #watches: Map<InodeNumber, Watch> = new Map();

  constructor(random: Random, options: Partial<NewNamesOptions> = {}) {
    this.#random = random;
    this.#options = { ...defaults, ...options };
  }

  async since(state: KvState, parent: InodeNumber, mark: NamesMark): Promise<NewNamesAnswer> {
    const known = this.#watches.get(parent);
    if (known === undefined || known.id !== mark.watch || known.state !== state) return this.#all(state, parent);
    this.#watches.delete(parent);
    this.#watches.set(parent, known);
    return { mark: { watch: known.id, position: known.cookies.length }, isWhole: false, cookies: known.cookies.slice(mark.position) };
  }

  /**
   * Others may use the watch already: it goes on. Names that come while these are read are noted.
   */
  async #all(state: KvState, parent: InodeNumber): Promise<NewNamesAnswer> {
    const known = this.#watches.get(parent);
    const { id, cookies: noted } = known?.state === state ? known : this.#begin(state, parent);
    const mark = { watch: id, position: noted.length };
    const cookies: number[] = [];
    for (let last = 0, isEnd = false; !isEnd;) {
      const page = await listDirectory(state, parent, last, pageEntries);
      for (const { cookie } of page) cookies.push(cookie);
      last = page.at(-1)?.cookie ?? last;
      isEnd = page.length < pageEntries;
    }
    return { mark, isWhole: true, cookies };
  }

  #begin(state: KvState, parent: InodeNumber): Watch {
    for (const oldest of this.#watches.keys()) {
      if (this.#watches.size < this.#options.directoriesMax) break;
      this.#watches.delete(oldest);
    }
    const watch = { id: 1 + Math.floor(this.#random.next() * 2 ** 48), state, cookies: [] };
    this.#watches.set(parent, watch);
    state.onName = this.#note;
    return watch;
  }

  readonly #note = (parent: InodeNumber, name: Name): void => {
    const { cookies } = this.#watches.get(parent) ?? {};
    if (cookies === undefined) return;
    if (cookies.length < this.#options.newNamesMax) cookies.push(nameCookie(name));
    else this.#watches.delete(parent);
  };
}

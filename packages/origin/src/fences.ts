/**
 * Keeps an answer of the bucket from undoing a change that write-back has sent after the question.
 *
 * While a change waits, its record keeps listings off its name. The record ends when the bucket has
 * the change, and an older answer may still be on its way then. So each question has a fence, which
 * collects the names whose records have ended since.
 */
import type { OriginMark } from "@cfs/namespace";

export interface Fence extends Disposable {
  readonly names: ReadonlySet<string>;
}

export class Fences {
  /** By origin and prefix. */
  readonly #open = new Map<string, Set<Set<string>>>();

  /** For a directory, before the first request. */
  open({ id, key }: Pick<OriginMark, "id" | "key">): Fence {
    const [place, names] = [`${id} ${key}`, new Set<string>()];
    const all = this.#open.get(place) ?? new Set();
    this.#open.set(place, all.add(names));
    return { names, [Symbol.dispose]: () => void (all.delete(names) && all.size === 0 && this.#open.delete(place)) };
  }

  /** Before the step that ends the record of the key. */
  note(id: number, key: string): void {
    const path = key.replace(/\/$/, "");
    const begin = path.lastIndexOf("/") + 1;
    for (const names of this.#open.get(`${id} ${path.slice(0, begin)}`) ?? []) names.add(path.slice(begin));
  }
}

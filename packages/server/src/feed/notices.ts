/**
 * Events for webhooks that are not in the feed: the conflicts between sites.
 *
 * They are only in memory. A new coordinator gets all open conflicts again, so a receiver hears of
 * each one at least once, unless it is resolved or pushed out before.
 */

export interface Notice {
  readonly id: string;
  readonly kind: string;
  readonly path: string;
  readonly timeMs: number;
}

const noticesMax = 10_000;

export class Notices {
  readonly #byId = new Map<string, { readonly notice: Notice; readonly number: number }>();
  /** By the name of a webhook: the last number that it has got, or has no interest in. */
  readonly #told = new Map<string, number>();
  #lastNumber = 0;

  add(notice: Notice): void {
    if (!this.#byId.has(notice.id)) this.#byId.set(notice.id, { notice, number: ++this.#lastNumber });
    if (this.#byId.size > noticesMax) this.#byId.delete(this.#byId.keys().next().value ?? "");
  }

  /** Those below the path. They come again until `done` is called. */
  waitingFor(name: string, path: string, countMax: number): { readonly events: readonly Notice[]; readonly done: () => void } {
    const told = this.#told.get(name) ?? 0;
    const later = told === this.#lastNumber ? [] : [...this.#byId.values()].filter(({ number }) => number > told).slice(0, countMax);
    const events = later.map(({ notice }) => notice).filter((notice) => `${notice.path}/`.startsWith(`${path}/`));
    return { events, done: () => void this.#told.set(name, later.at(-1)?.number ?? told) };
  }

  /** A new webhook begins with the present. */
  begin(name: string): void {
    this.#told.set(name, this.#lastNumber);
  }

  forget(name: string): void {
    this.#told.delete(name);
  }
}

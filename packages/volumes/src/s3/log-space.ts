/**
 * Decides who may write to the current log. An upload of random writes can take many minutes, and
 * a client gives up when one request takes 30 s.
 *
 * So a writer gets the second half of the log step by step, as the upload of the last log goes on.
 * A volume that has written little need not wait for that, and may use a quarter more.
 */
const lightShare = 1 / 32;

export class LogSpace {
  readonly #bytesMax: number;
  readonly #bytesByImage = new Map<string, number>();
  /** The part of the upload that is done, from 0 to 1. Null: there is none to wait for. */
  #done: number | null = null;
  #changed: PromiseWithResolvers<void> | null = null;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  beginLog(): void {
    this.#bytesByImage.clear();
  }

  setProgress(done: number | null): void {
    this.#done = done;
    this.#changed?.resolve();
    this.#changed = null;
  }

  /** Resolves with the next progress. */
  changed(): Promise<void> {
    return (this.#changed ??= Promise.withResolvers()).promise;
  }

  /** After a promise the caller asks again. "full": it must begin an upload, and wait for it. */
  ask(image: string, lengthBytes: number, logBytes: number): "granted" | "full" | Promise<void> {
    const usedBytes = (this.#bytesByImage.get(image) ?? 0) + lengthBytes;
    const share = usedBytes <= lightShare * this.#bytesMax ? 1.25 : (1 + (this.#done ?? 1)) / 2;
    if (logBytes >= share * this.#bytesMax) return this.#done === null ? "full" : this.changed();
    this.#bytesByImage.set(image, usedBytes);
    return "granted";
  }
}

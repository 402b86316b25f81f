/**
 * Lets those go on who wait for a drive that may never answer: what waits below a directory fails
 * when it is abandoned, and what is asked later fails at once.
 *
 * The work itself cannot be taken back. It ends when the drive answers; `onGivenUp` and `onLate`
 * are for what depends on it until then.
 */
import { ChurnMap } from "@cfs/core";
import type { CfsError } from "@cfs/core";

export interface Waiting<T> {
  /** The caller goes on, the work does not end yet. */
  onGivenUp?(): void;
  /** The work has ended after all; null when it failed. */
  onLate?(result: T | null): void;
}

interface Pending {
  readonly path: string;
  giveUp(reason: CfsError): void;
}

export class Abandonment {
  readonly #pending = new ChurnMap<number, Pending>();
  #runCount = 0;
  readonly #reasons = new Map<string, CfsError>();

  /** Until `restore`. */
  abandon(directory: string, reason: CfsError): void {
    this.#reasons.set(directory, reason);
    for (const pending of this.#pending.values()) if (isBelow(pending.path, directory)) pending.giveUp(reason);
  }

  restore(directory: string): void {
    this.#reasons.delete(directory);
  }

  /** Why nothing below the path is waited for; null when it is. */
  reasonFor(path: string): CfsError | null {
    if (this.#reasons.size === 0) return null;
    for (const [directory, reason] of this.#reasons) if (isBelow(path, directory)) return reason;
    return null;
  }

  run<T>(path: string, begin: () => Promise<T>, waiting: Waiting<T> = {}): Promise<T> {
    const known = this.reasonFor(path);
    if (known !== null) return Promise.reject(known);
    const id = this.#runCount++;
    return new Promise((resolve, reject) => {
      const pending: Pending = {
        path,
        giveUp: (reason) => {
          this.#pending.delete(id);
          waiting.onGivenUp?.();
          reject(reason);
        },
      };
      this.#pending.set(id, pending);
      begin().then(
        (result) => {
          if (this.#pending.delete(id)) resolve(result);
          else waiting.onLate?.(result);
        },
        (reason: unknown) => {
          if (this.#pending.delete(id)) reject(reason);
          else waiting.onLate?.(null);
        },
      );
    });
  }
}

function isBelow(path: string, directory: string): boolean {
  return path.startsWith(directory) && (path.length === directory.length || path[directory.length] === "/");
}

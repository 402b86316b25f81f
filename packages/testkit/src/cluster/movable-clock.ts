/** The date of other processes, which a test can move. Needs libfaketime. */
import { renameSync, writeFileSync } from "node:fs";

export class MovableClock {
  /** A process with these variables follows within a second. Its timers keep the real time. */
  readonly env: Readonly<Record<string, string>>;
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
    this.env = {
      // The loader replaces $LIB.
      LD_PRELOAD: "/usr/$LIB/faketime/libfaketimeMT.so.1",
      FAKETIME_TIMESTAMP_FILE: path,
      FAKETIME_CACHE_DURATION: "1",
      FAKETIME_DONT_FAKE_MONOTONIC: "1",
      FAKETIME_FORCE_MONOTONIC_FIX: "0",
      NO_FAKE_STAT: "1",
    };
    this.setAhead(0);
  }

  setAhead(seconds: number): void {
    writeFileSync(`${this.#path}.new`, `${seconds < 0 ? "" : "+"}${seconds}\n`);
    renameSync(`${this.#path}.new`, this.#path);
  }
}

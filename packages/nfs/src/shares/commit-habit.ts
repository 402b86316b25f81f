/**
 * Predicts that a COMMIT follows a write at once, as it does for small files and databases. Then
 * the storage can work while the reply and the COMMIT cross the network.
 */

/** After so many commits of a single write, the next write is expected to be one too. */
const singleCommitsMin = 3;

export class CommitHabit {
  #singleCommitCount = 0;

  /** `writeCount`: the writes to the file since its last commit. */
  committed(writeCount: number): void {
    if (writeCount > 0) this.#singleCommitCount = writeCount === 1 ? this.#singleCommitCount + 1 : 0;
  }

  expectsCommitAfter(writeCount: number): boolean {
    return writeCount === 1 && this.#singleCommitCount >= singleCommitsMin;
  }
}

/** The last command of some kind, and the last one with another home shard than that. */
export class Latest {
  seq = 0;
  #home = 0;
  #otherSeq = 0;

  note(seq: number, home: number): void {
    if (home !== this.#home) this.#otherSeq = Math.max(this.#otherSeq, Math.min(seq, this.seq));
    if (seq <= this.seq) return;
    this.seq = seq;
    this.#home = home;
  }

  outside(home: number): number {
    return home === this.#home ? this.#otherSeq : this.seq;
  }
}

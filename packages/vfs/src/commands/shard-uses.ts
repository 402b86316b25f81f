/**
 * Chooses the home of a command that needs several shards.
 *
 * Commands of one home follow each other without a wait. A command waits for those of other homes
 * that use one of its shards. So it goes to the shard that it shares with the latest command: a
 * link follows the writes of its file, and renames from many directories meet at their target.
 */
import type { Durability } from "../backlog/durability.ts";

export class ShardUses {
  readonly #durability: Pick<Durability, "lastSeq" | "durableSeq">;
  /** By shard: the last command that has used it, and the home of that command. */
  readonly #seqs: number[];
  readonly #homes: number[];

  constructor(durability: Pick<Durability, "lastSeq" | "durableSeq">, shardCount: number) {
    this.#durability = durability;
    this.#seqs = new Array<number>(shardCount).fill(0);
    this.#homes = new Array<number>(shardCount).fill(0);
  }

  /** The last command that has used the shard. A higher number is of a lost session. */
  lastSeq(shard: number): number {
    const seq = this.#seqs[shard] ?? 0;
    return seq <= this.#durability.lastSeq ? seq : 0;
  }

  /** 0 if that command is durable. */
  #openSeq(shard: number): number {
    const seq = this.lastSeq(shard);
    return seq > this.#durability.durableSeq ? seq : 0;
  }

  /** The first of `shards`, unless another one is better. */
  bestHome(shards: readonly number[]): number {
    const latest = shards.reduce((best, shard) => (this.#openSeq(shard) > this.#openSeq(best) ? shard : best));
    const home = this.#homes[latest] ?? latest;
    return this.#openSeq(latest) !== 0 && shards.includes(home) ? home : latest;
  }

  /** Whether a command follows others of its home, and waits for no other one. */
  isChained(home: number, shards: readonly number[]): boolean {
    return this.#openSeq(home) !== 0 && shards.every((shard) => this.#openSeq(shard) === 0 || this.#homes[shard] === home);
  }

  note(seq: number, home: number, shard: number): void {
    this.#seqs[shard] = seq;
    this.#homes[shard] = home;
  }
}

/**
 * Hashes the states of this node's replicas, for a node that compares them (decision 0077). That
 * node asks for one step after the other, so it sets the pace.
 *
 * Invariants: a digest is of the records at the entry of its mark. All hashes together have one
 * page of records in memory. A hash that nobody asks for ends, and frees its snapshot.
 */
import { createHash } from "node:crypto";
import type { Hash } from "node:crypto";
import { ByteWriter, CfsError, Serial } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { appliedKey, keyAfter } from "@cfs/namespace";
import type { KvKey, KvRange, KvReader } from "@cfs/namespace";
import type { GroupId } from "./group-log.ts";
import type { ExpectedMark, NamespaceMachine } from "./namespace-machine.ts";

export interface StateHashesParts {
  readonly replicas: { machine(group: GroupId): Pick<NamespaceMachine, "expectMark"> };
  readonly clock: Pick<Clock, "after">;
  readonly logger: Logger;
}

export interface HashStep {
  /** The work of this step, as bytes of a sequential read. */
  readonly costBytes: number;
  /** Null until the last step. */
  readonly digest: string | null;
}

/** Each node answers these, also one that serves no shard. */
export interface HashCalls {
  /** Comes before the mark is proposed. A lasting hash outlives its epoch, except in 0.3.0. */
  beginHash(mark: number, group: GroupId, isLasting?: boolean): void;
  /** The first call waits for the mark. BUSY: try again with a new mark. */
  continueHash(mark: number): Promise<HashStep>;
  endHash(mark: number): void;
}

interface OpenHash {
  readonly expected: ExpectedMark;
  readonly isLasting: boolean;
  steps: AsyncGenerator<HashStep, void> | null;
  cancelExpiry: () => void;
}

/** Each of 32 nodes compares one shard at a time, and a manual scrub some more. */
const openMax = 128;
const expiryMs = 300_000;
const stepCostBytes = 256 << 10;
const recordCostBytes = 256;
/** The records `L` are payloads of a restore, and far larger than all others. */
const ranges: readonly KvRange[] = [
  { begin: "", end: "L", limit: 128 },
  { begin: "L", end: "M", limit: 2 },
  { begin: "M", end: "\xff".repeat(32), limit: 128 },
];

async function hashPage(kv: KvReader, range: KvRange, hash: Hash): Promise<{ readonly costBytes: number; readonly next: KvKey | null }> {
  const page = await kv.scan(range);
  const writer = new ByteWriter(16 << 10);
  // That record is the driver's own, and no command writes it.
  for (const { key, value } of page) if (key !== appliedKey) writer.latin1(key).bytes(value);
  const costBytes = writer.length + page.length * recordCostBytes;
  hash.update(writer.lend());
  const last = page[range.limit - 1];
  return { costBytes, next: last === undefined ? null : keyAfter(last.key) };
}

async function* stepsOver(kv: KvReader): AsyncGenerator<HashStep, void> {
  const hash = createHash("sha256");
  let costBytes = 0;
  for (const range of ranges) {
    for (let begin: KvKey | null = range.begin; begin !== null;) {
      const page = await hashPage(kv, { ...range, begin }, hash);
      begin = page.next;
      costBytes += page.costBytes;
      if (costBytes < stepCostBytes) continue;
      yield { costBytes, digest: null };
      costBytes = 0;
    }
  }
  yield { costBytes, digest: hash.digest("hex") };
}

function ended(): CfsError {
  return new CfsError("INTERRUPTED", "the hash of a replica has ended");
}

export class StateHashes {
  readonly #parts: StateHashesParts;
  readonly #open: Map<number, OpenHash> = new Map();
  readonly #turns: Serial = new Serial();
  readonly calls: HashCalls = {
    beginHash: (mark, group, isLasting = false) => this.#begin(mark, group, isLasting),
    continueHash: (mark) => this.#continue(mark),
    endHash: (mark) => this.#end(mark),
  };

  constructor(parts: StateHashesParts) {
    this.#parts = parts;
  }

  #begin(mark: number, group: GroupId, isLasting: boolean): void {
    if (this.#open.has(mark)) throw new CfsError("EXISTS", `a replica expects mark ${mark} already`);
    if (this.#open.size >= openMax) throw new CfsError("BUSY", `this server hashes ${openMax} replicas already`);
    const expected = this.#parts.replicas.machine(group).expectMark(mark);
    this.#open.set(mark, { expected, isLasting, steps: null, cancelExpiry: this.#expireLater(mark) });
  }

  #expireLater(mark: number): () => void {
    return this.#parts.clock.after(expiryMs, () => this.#end(mark));
  }

  async #continue(mark: number): Promise<HashStep> {
    const open = this.#open.get(mark);
    if (open === undefined) throw ended();
    open.cancelExpiry();
    open.cancelExpiry = this.#expireLater(mark);
    const snapshot = await open.expected.snapshot;
    return this.#turns.run(async () => {
      if (this.#open.get(mark) !== open) throw ended();
      open.steps ??= stepsOver(snapshot);
      const step = await open.steps.next();
      if (step.done === true) throw ended();
      return step.value;
    });
  }

  #end(mark: number): void {
    const open = this.#open.get(mark);
    if (open === undefined) return;
    this.#open.delete(mark);
    open.cancelExpiry();
    open.expected.cancel();
    // In its turn, because a step may still read the snapshot.
    this.#turns
      .run(async () => (await open.expected.snapshot).close())
      .catch((reason: unknown) => this.#parts.logger.debug("a replica was not hashed", { reason: CfsError.from(reason).message }));
  }

  endEpoch(): void {
    for (const [mark, { isLasting }] of this.#open) if (!isLasting) this.#end(mark);
  }

  /** Resolves when all snapshots are closed. */
  close(): Promise<void> {
    for (const mark of this.#open.keys()) this.#end(mark);
    return this.#turns.run(async () => undefined);
  }
}

/**
 * The worker of one origin with write-back, on the leader of its shard
 * (docs/internals/write-back.md).
 */
import { CfsError, pause, RecentMap, shownName, waitAtMost, wallMs } from "@cfs/core";
import { originItemsMax } from "@cfs/namespace";
import type { KvState, WriteBackStep } from "@cfs/namespace";
import { changeOriginIn } from "../origin-node.ts";
import type { OriginSetting } from "../settings.ts";
import { conflictFolderOf } from "./conflicts.ts";
import { Errand } from "./errand.ts";
import type { WriteBackParts } from "./errand.ts";
import { Errands } from "./errands.ts";
import { Pass } from "./pass.ts";
import type { Flush } from "./pass.ts";

export interface SenderFigures {
  readonly lagMs: number;
  readonly conflictCount: number;
}

export interface FlushStep {
  /** The argument of the next call. */
  readonly serial: number;
  readonly isDone: boolean;
  readonly dirtyBytes: number;
  /** Also the keys to delete. */
  readonly dirtyCount: number;
  /** The same two at the start of the call. */
  readonly firstBytes: number;
  readonly firstCount: number;
  /** Nothing else goes on. A call would lose the next step of an error. */
  readonly problem: Pick<CfsError, "code" | "text" | "details"> | null;
}

const [busyRestMs, idleRestMs] = [10, 500];
/**
 * For each record that a pass has looked at in vain. So passes take a small share of the server.
 */
const recordRestMs = 0.05;
/** A flush asks more often. */
const hurryMs = 3_000;
const flushStepMs = 250;
/** A flush that has moved nothing for so long waits for a file that it must not send. */
const stalledMs = 12_000;

export class Sender {
  readonly #parts: WriteBackParts;
  readonly #id: number;
  readonly #errands: Errands;
  #isRunning = false;
  #hurryUntilMs = -Infinity;
  /** The newest one. It counts while the sender is hurried. */
  #flush: Flush | null = null;
  readonly #watchedMs = new RecentMap<string, number>(262_144);
  /** Null before the first pass of this roster, and without records. */
  #last: Pass | null = null;
  #passed = Promise.withResolvers<void>();
  #hurried = Promise.withResolvers<void>();
  #doneMs = -Infinity;

  constructor(parts: WriteBackParts, id: number) {
    this.#parts = parts;
    this.#id = id;
    this.#errands = new Errands(parts.node);
  }

  get #nowMs(): number {
    return this.#parts.node.parts.clock.monotonicMs();
  }

  get #setting(): OriginSetting | undefined {
    return this.#parts.node.settings.find(({ id }) => id === this.#id);
  }

  /** Null on any other node than its leader. */
  get #state(): KvState | null {
    const [{ shards }, root] = [this.#parts.node.parts.engine, this.#setting?.root];
    return root !== undefined && !this.#parts.node.isClosed && shards.hasInode(root) ? shards.ofInode(root).state : null;
  }

  /** The copy in a tier is older than the bucket, and the first cluster may still run. */
  get #isPaused(): boolean {
    return this.#setting?.writer !== this.#parts.node.parts.clusterId;
  }

  get #hasWork(): boolean {
    return !this.#isPaused && this.#setting?.isRemoving === false && (this.#state?.origins.sums(this.#id).recordCount ?? 0) > 0;
  }

  get problem(): CfsError | null {
    if (this.#state === null || !this.#isPaused) return this.#last?.problem ?? null;
    return new CfsError("BUSY", "write-back is paused, because this cluster was restored from its tier", {
      details: { next: "if the first cluster is gone, repeat: cfs admin origin add PATH URL --write-back" },
    });
  }

  /** Of the local files that can become backed without the help of a program or a person. */
  get unsentBytes(): number {
    if (!this.#hasWork || this.problem !== null) return 0;
    const { cleanBytes = 0, keptBytes = 0 } = this.#last ?? {};
    return cleanBytes + Math.max(0, (this.#state?.origins.sums(this.#id).dirtyBytes ?? 0) - keptBytes);
  }

  get figures(): SenderFigures {
    const [state, setting] = [this.#state, this.#setting];
    if (state === null || setting === undefined) return { lagMs: 0, conflictCount: 0 };
    const { dirtyCount, goneCount } = state.origins.sums(this.#id);
    const ageMs = wallMs(this.#parts.node.parts.clock) - (this.#last?.oldestMs ?? Infinity);
    return {
      lagMs: dirtyCount + goneCount === 0 ? 0 : Math.max(0, ageMs),
      conflictCount: conflictFolderOf(state, setting.root)?.entryCount ?? 0,
    };
  }

  wake(): void {
    if (this.#isRunning || !this.#hasWork) return;
    this.#isRunning = true;
    const end = (): void => {
      [this.#isRunning, this.#last] = [false, null];
      this.#passed.resolve();
    };
    this.#parts.node.own(this.#run().finally(end));
  }

  async #run(): Promise<void> {
    const { node } = this.#parts;
    const isHurried = (): boolean => this.#nowMs < this.#hurryUntilMs || this.#parts.demand.isAwaited;
    const flush = (): Flush | null => (this.#nowMs < this.#hurryUntilMs ? this.#flush : null);
    for (let doneCount = -1; this.#hasWork;) {
      const [setting, bucket] = [await node.settingOf(this.#id), await node.bucketOf(this.#id)];
      const pass = new Pass({
        errands: this.#errands,
        newErrand: () => new Errand(this.#parts, setting, bucket),
        isHurried,
        flush,
        watchedMs: this.#watchedMs,
      });
      await pass.run();
      this.#last = pass;
      this.#passed.resolve();
      const newCount = this.#errands.doneCount - doneCount;
      doneCount = this.#errands.doneCount;
      if (newCount > 0) this.#doneMs = this.#nowMs;
      this.#hurried = Promise.withResolvers();
      const restMs = Math.min(30_000, Math.max(0, pass.recordCount - 8 * newCount) * recordRestMs);
      for (let leftMs = restMs + busyRestMs; leftMs > 0 && !node.isClosed; leftMs -= idleRestMs)
        await pause(node.parts.clock, Math.min(leftMs, idleRestMs));
      if (newCount === 0) await waitAtMost(node.parts.clock, idleRestMs, Promise.race([this.#errands.nextEnd, this.#hurried.promise]));
    }
  }

  /** Makes all changes due. Begin with null, and repeat the call until it is done. */
  async flush(given: number | null): Promise<FlushStep> {
    const { node } = this.#parts;
    const sums = (): ReturnType<KvState["origins"]["sums"]> => {
      const state = this.#state;
      if (state === null) throw new CfsError("AGAIN", "this server does not serve the origin");
      return state.origins.sums(this.#id);
    };
    const first = sums();
    const serial = given ?? first.serial;
    if (given === null) {
      this.#errands.forgive();
      if (this.#last !== null) this.#last.problem = null;
    }
    if (given === null || this.#flush === null || this.#flush.serial < serial) this.#flush = { serial, beganMs: this.#nowMs };
    const { beganMs } = this.#flush;
    this.#hurryUntilMs = this.#nowMs + hurryMs;
    this.#hurried.resolve();
    this.wake();
    const isDone = (): boolean => sums().dirtyCount + sums().goneCount === 0 || this.#hasSent(serial, beganMs);
    for (const endMs = this.#nowMs + flushStepMs; !isDone() && this.#nowMs < endMs;) {
      this.#passed = Promise.withResolvers();
      await waitAtMost(node.parts.clock, endMs - this.#nowMs + 1, this.#passed.promise);
    }
    const { dirtyBytes, dirtyCount, goneCount } = sums();
    const error = this.#errands.hasHope || this.#nowMs < this.#doneMs + 1_000 ? null : (this.problem ?? this.#stall(beganMs));
    // What programs write to an open file from now on waits for its close again.
    if (isDone() && this.#flush?.serial === serial) this.#flush = null;
    const problem = error && { code: error.code, text: error.text, details: error.details };
    const before = { firstBytes: first.dirtyBytes, firstCount: first.dirtyCount + first.goneCount };
    return { serial, isDone: isDone(), ...before, dirtyBytes, dirtyCount: dirtyCount + goneCount, problem };
  }

  /** A file that an older pass has left out may be closed by now. */
  #hasSent(serial: number, flushBeganMs: number): boolean {
    const { oldestSerial = 0, withheldKeys, flush } = this.#last ?? {};
    return oldestSerial > serial && (withheldKeys?.size === 0 || (flush?.beganMs ?? -Infinity) >= flushBeganMs);
  }

  #stall(flushBeganMs: number): CfsError | null {
    const [key] = this.#last?.withheldKeys ?? [];
    if (key === undefined || this.#nowMs < Math.max(flushBeganMs, this.#doneMs) + stalledMs) return null;
    return new CfsError("BUSY", `they wait for ${shownName(key)}, which a program has emptied and still has open`, {
      details: { next: "let that program end, and flush again" },
    });
  }
}

/** Drops the records of an origin that has no files any more. It sends no request. */
export async function purge({ node }: WriteBackParts, id: number): Promise<void> {
  const { shards } = node.parts.engine;
  for (const { id: group, state } of shards.list.filter((shard) => shard.state.origins.sums(id).recordCount > 0)) {
    const take = (step: WriteBackStep): Promise<void> => changeOriginIn(shards, group - 1, { kind: "step", id, step });
    const { unsent } = state.origins;
    for (let page = await unsent.listKeys(id, "", originItemsMax); page.length > 0;) {
      const keys = page.slice(0, originItemsMax).map(({ key }) => key);
      await take({ kind: "forget", keys, serial: Number.MAX_SAFE_INTEGER });
      page = await unsent.listKeys(id, keys.at(-1) as string, originItemsMax);
    }
    for (let page = await unsent.listDoubts(id, undefined, originItemsMax); page.length > 0;) {
      await Promise.all(page.map((doubt) => take({ kind: "doubt", ...doubt, untilMs: 0 })));
      page = await unsent.listDoubts(id, page.at(-1), originItemsMax);
    }
    for (const copy of await unsent.listCopies(id)) await take({ kind: "thaw", copy });
  }
}

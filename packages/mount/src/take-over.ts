/** The steps that a worker under a supervisor adds to its start (docs/internals/hand-over.md). */
import { setImmediate } from "node:timers/promises";
import { keepChangesIn } from "@cfs/client";
import type { ConnectedVfs, Keeping, Supervised } from "@cfs/client";
import { CfsError, waitAtMost } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { forgetInheritedCaches, KeptRequests } from "@cfs/fuse";
import type { FuseSession, Negotiated } from "@cfs/fuse";
import { FuseDevice, SharedMemory } from "@cfs/native";
import { keptMemoryBytes, readKept } from "@cfs/session/client";
import { handOverAreas } from "@cfs/vfs";
import { syncPatienceMs } from "./bounded-syncs.ts";
import { workerFds } from "./supervision.ts";
import type { Supervision } from "./supervision.ts";
import type { WorkerControl } from "./worker-control.ts";

export interface TakeOverParts {
  readonly supervision: Supervision;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The kernel should forget before others get the leases. But the server does not wait for long. */
const forgetMs = 500;
const drainMs = 20_000;
const hangUpMs = 200;

export class TakeOver {
  readonly device: FuseDevice;
  readonly requests: KeptRequests;
  readonly keeping: Keeping;
  readonly #parts: TakeOverParts;
  #forgotten: Promise<void> | null = null;
  #cancelRefusal: (() => void) | null = null;

  /** `changesPath`: of the descriptor for kept changes, if there is one. */
  constructor(parts: TakeOverParts, changesPath: string | null) {
    const { handOver } = (this.#parts = parts).supervision;
    this.device = new FuseDevice({ fd: workerFds.fuse, ownsFd: true, memoryFd: workerFds.handOver, memoryOffset: handOverAreas.device });
    this.requests = new KeptRequests({ ...parts, device: this.device, handOver });
    const [fd, offsetBytes] = changesPath === null ? [workerFds.handOver, handOverAreas.changes] : [workerFds.changes, 0];
    this.keeping = keepChangesIn(SharedMemory.partOf(fd, offsetBytes, keptMemoryBytes), changesPath);
  }

  /** Before the worker connects. `getsSyncs`: the kernel reports them. */
  async prepare(control: Pick<WorkerControl, "waits" | "inherits">, getsSyncs: boolean): Promise<Supervised> {
    const { supervision, clock, logger } = this.#parts;
    const onWaiting = (reason: string): void => control.waits(reason);
    const supervised = { handOver: supervision.handOver, isResumed: supervision.isResumed, keeping: this.keeping, onWaiting };
    if (!supervision.isResumed) return supervised;
    const { restartCount, lastRestart } = supervision.history;
    const fields = { cause: lastRestart?.cause ?? "", restartCount, workerPid: process.pid };
    logger[fields.cause === "upgrade" ? "info" : "error"]("the worker of this mount has ended; a new one takes over", fields);
    if (!this.keeping.kept.wasComplete) {
      supervision.wish("end");
      throw new CfsError(
        "NO_SPACE",
        "/dev/shm had no free space for the last changes, so programs cannot go on; enlarge it, and mount again",
      );
    }
    control.inherits(readKept(this.keeping.kept.memory)?.changes.length ?? 0);
    await this.requests.collect(this.keeping.kept.inventory());
    if (getsSyncs) this.#cancelRefusal = clock.after(syncPatienceMs, () => this.requests.refuseSyncs());
    await waitAtMost(clock, forgetMs, (this.#forgotten = forgetInheritedCaches(this.requests, clock)));
    return supervised;
  }

  /** Starts the session. */
  async serve(session: FuseSession, vfs: ConnectedVfs["vfs"]): Promise<void> {
    const { supervision } = this.#parts;
    session.start(supervision.handOver.fact("negotiated") as Negotiated | undefined);
    if (supervision.isResumed) {
      // The new vfs knows nothing of the kept changes, so the server must have them first. A lost
      // session reports itself.
      await Promise.allSettled([vfs.whenDurable(), this.#forgotten, session.invalidate({ kind: "names" })]);
      if (supervision.history.lastRestart?.cause === "upgrade") supervision.count("upgradeCount");
      supervision.wish("restart");
    }
    this.#cancelRefusal?.();
    const onDropped = session.inherit(vfs.openForWriting);
    await this.requests.serve(() => supervision.count("refusedCount"));
    // They never reject.
    vfs.dropInheritedPages().then(onDropped, onDropped);
    vfs.raiseInheritedSizes().catch(() => undefined);
    supervision.handOver.note("negotiated", await session.ready);
  }

  /** Ends this process when no change is on its way. So the next release has none to decode. */
  async leaveTo(words: readonly string[], { vfs, remote }: ConnectedVfs): Promise<void> {
    const { supervision, clock } = this.#parts;
    const untilMs = clock.monotonicMs() + drainMs;
    this.requests.pause();
    try {
      for (let durable = vfs.whenDurable(); durable !== undefined; durable = vfs.whenDurable()) {
        if (clock.monotonicMs() >= untilMs) throw new CfsError("TIMED_OUT", `the server has not taken its changes in ${drainMs / 1000} s`);
        await waitAtMost(clock, untilMs - clock.monotonicMs(), durable);
        // The answers that have waited for it leave.
        await setImmediate();
      }
      this.requests.acquit();
      await supervision.replaceBy(words, () => waitAtMost(clock, hangUpMs, remote.hangUp()));
    } finally {
      if (!this.device.isClosed) this.requests.resume();
    }
  }
}

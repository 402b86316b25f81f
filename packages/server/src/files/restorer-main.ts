/**
 * The process of one restore: an ordinary client with the certificate of its server. So leases,
 * quotas and retention hold as they do for a mount.
 *
 * Invariant: it ends with its server, and at its first defect.
 */
import type { RestoreResult } from "@cfs/api";
import { Restore, restoreSnapshot, UserTrash } from "@cfs/client";
import type { ApplyResult, ConnectedVfs } from "@cfs/client";
import { callOn, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { beginChild, callsOfParent } from "@cfs/core/child";
import { connectOwnClient, endAtFirstDefect, fail } from "./own-client.ts";
import { protocolVersion } from "./restorer-protocol.ts";
import type { HostCalls, Order, RestorerCalls, Step } from "./restorer-protocol.ts";

const reportEveryMs = 500;
const nothing = { changedCount: 0, removedCount: 0, unchangedCount: 0, clonedBytes: 0, olderCount: 0, takenCount: 0, settings: [] };

class Restorer implements RestorerCalls {
  readonly #stopped = new AbortController();
  #step: Step = { phase: "counting", doneCount: 0, totalCount: null };

  async run(id: string): Promise<RestoreResult> {
    let entrance = await host.report(this.#step);
    setInterval(() => void host.report(this.#step).then((newer) => (entrance = newer), fail), reportEveryMs);
    const connected = await connectOwnClient(`restore ${id}`, () => entrance);
    try {
      const order = await host.begin(connected.remote.clientId);
      this.#stopped.signal.throwIfAborted();
      return await this.#carryOut(connected, order);
    } finally {
      // A result is durable already, and the first error explains the later ones.
      await Promise.allSettled([connected.vfs.syncAll()]);
      await Promise.allSettled([connected.close()]);
    }
  }

  async #carryOut(connected: ConnectedVfs, order: Order): Promise<RestoreResult> {
    const { signal } = this.#stopped;
    const onProgress = (step: Step): void => void (this.#step = step);
    if (order.kind !== "trash") {
      const keepPresent = (directory: InodeNumber): Promise<void> => host.keepPresent(directory);
      const place = order.kind === "copy" ? { to: order.to } : { keepPresent, fileName: order.fileName };
      const onFilled = async (top: InodeNumber, flags: number, result: ApplyResult): Promise<void> => {
        if (order.kind === "copy" && order.wantsFilled) await host.filled({ top, flags, result: { ...nothing, ...result } });
      };
      return { ...nothing, ...(await restoreSnapshot(connected, order, place, { signal, onProgress, onFilled })) };
    }
    const trash = new UserTrash(connected, { caller: { uid: 0, gid: 0, pid: 0, groups: [] }, signal });
    const request = { ...order, id: null, confirmSince: (sinceSec: number) => host.confirmSince(sinceSec) };
    const restore = new Restore(trash, request, (counts) => onProgress({ phase: "restoring", ...counts }));
    const { restoredCount, refusedCount, firstRefusal, ...left } = await (order.entry === null
      ? restore.run({ onlyFills: true })
      : restore.bringBack(order.entry));
    const problems =
      refusedCount === 0 ? [] : [{ path: ".", code: "IO", message: firstRefusal ?? "entries have expired, or a quota is full" }];
    return { ...nothing, ...left, madeCount: restoredCount, problemCount: refusedCount, problems };
  }

  async stop(): Promise<void> {
    this.#stopped.abort(new CfsError("INTERRUPTED", "it was stopped"));
  }
}

beginChild("cfs-restorer", process.argv[2] === String(protocolVersion));
endAtFirstDefect();
const restorer = new Restorer();
const host: HostCalls = callsOfParent<HostCalls>((name, args) => callOn(restorer, name, args));

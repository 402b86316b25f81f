/**
 * NLM requests that wait for a lock. The gateway tries each one again after an unlock, and
 * regularly, because the holder may not be an NFS client. Then it calls the client back.
 *
 * Invariant: a lock is taken back only if its client surely does not know that it has it.
 */
import { overlaps } from "@cfs/core";
import type { LockedRange, Logger } from "@cfs/core";
import type { Peer } from "../rpc/dispatcher.ts";
import { programs } from "../rpc/message-format.ts";
import { RpcClient } from "../rpc/rpc-client.ts";
import { XdrWriter } from "../rpc/xdr-format.ts";
import type { ByteLock } from "../shares/file-tree.ts";
import type { Located } from "../shares/share-table.ts";
import { refusal } from "../status.ts";
import { keyOf } from "./lock-registry.ts";
import type { LockOwner, LockRegistry } from "./lock-registry.ts";

export interface NlmRequest {
  readonly peer: Peer;
  readonly owner: LockOwner;
  readonly lock: ByteLock;
  readonly pid: number;
  /** The nlm4_lock as the client sent it. */
  readonly encoded: string;
}

interface Waiter extends NlmRequest {
  attempt: Promise<void> | null;
}

const waitersMax = 4096;
const granted = 5;

export class LockWaiters {
  readonly #locks: LockRegistry;
  readonly #logger: Logger;
  readonly #waiters = new Map<string, Waiter>();

  constructor(locks: LockRegistry, logger: Logger) {
    this.#locks = locks;
    this.#logger = logger;
  }

  add(request: NlmRequest): void {
    if (this.#waiters.size >= waitersMax) throw refusal("NOSPC");
    this.#waiters.set(waitKey(request), { ...request, attempt: null });
  }

  /** Resolves when the gateway does nothing for this request any more. */
  async cancel(request: NlmRequest): Promise<void> {
    const waiter = this.#waiters.get(waitKey(request));
    this.#waiters.delete(waitKey(request));
    await waiter?.attempt;
  }

  /** Whether the request would close a circle of processes that wait for each other. */
  wouldDeadlock(request: NlmRequest): boolean {
    const blocks = ({ client, name }: LockOwner, { owner, lock }: NlmRequest): boolean =>
      (client !== owner.client || name !== owner.name) &&
      this.#locks
        .rangesOf({ ...owner, client, name })
        .some((held) => overlaps(held, lock) && (held.type === "write" || lock.type === "write"));
    const chain = new Set([request]);
    for (const waiting of chain) {
      if (blocks(request.owner, waiting)) return true;
      for (const other of this.#waiters.values()) if (chain.size < 16 && blocks(other.owner, waiting)) chain.add(other);
    }
    return false;
  }

  /** Tries the requests for one file, or all. */
  retry(file?: Located): void {
    for (const [key, waiter] of this.#waiters) {
      if (waiter.attempt !== null || (file !== undefined && file.id !== waiter.owner.id)) continue;
      const end = (isOver: boolean): void => {
        waiter.attempt = null;
        if (isOver && this.#waiters.get(key) === waiter) this.#waiters.delete(key);
      };
      waiter.attempt = this.#attempt(waiter).then(end, (reason: unknown) => {
        this.#logger.warn("a waiting lock was not delivered; the client will ask again", {
          client: waiter.peer.address,
          reason: String(reason),
        });
        end(true);
      });
    }
  }

  async #attempt({ peer, owner, lock, pid, encoded }: Waiter): Promise<boolean> {
    const before = this.#locks.rangesOf(owner);
    if ((await this.#locks.lock(owner, lock, false, pid)) !== null) return false;
    let mayKnow = false;
    try {
      using client = await RpcClient.connectTo(peer.address, peer.localAddress, programs.nlm, 4);
      mayKnow = true;
      const reply = await client.call(
        programs.nlm,
        4,
        granted,
        new XdrWriter()
          .string("wait")
          .bool(lock.type === "write")
          .fixed(encoded),
      );
      reply.string();
      mayKnow = reply.u32() === 0;
    } finally {
      if (!mayKnow) await this.#takeBack(owner, lock, before);
    }
    return true;
  }

  async #takeBack(owner: LockOwner, lock: ByteLock, before: readonly LockedRange[]): Promise<void> {
    let { begin } = lock;
    for (const kept of before.filter((range) => overlaps(range, lock))) {
      await this.#locks.lock(owner, kept, false, kept.pid);
      if (begin < kept.begin) await this.#locks.unlock(owner, { ...lock, begin, end: kept.begin - 1n });
      begin = kept.end + 1n;
    }
    if (begin <= lock.end) await this.#locks.unlock(owner, { ...lock, begin });
  }

  async close(): Promise<void> {
    await Promise.all([...this.#waiters.values()].map((waiter) => this.cancel(waiter)));
  }
}

function waitKey({ owner, lock }: NlmRequest): string {
  return `${keyOf(owner)} ${lock.begin} ${lock.end}`;
}

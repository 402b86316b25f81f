/** The lock table of a server, inside the process of a pool. The kernel would not know aliases. */
import { CfsError, type ClientId, type FileLock } from "@cfs/core";
import { type LockRequest, LockTable } from "@cfs/session/locks";
import { type LockService, quickError } from "@cfs/vfs/rules";

function requestOf(lock: FileLock): LockRequest {
  return { ...lock, owner: { session: "pool" as ClientId, id: lock.owner } };
}

export function localLocks(): LockService {
  const table = new LockTable();
  return {
    lock: (lock, waits, wait) =>
      new Promise((resolve, reject) => {
        if (table.tryLock(requestOf(lock))) return resolve();
        if (!waits) throw quickError("AGAIN", "somebody else has the lock");
        const withdraw = table.lock(requestOf(lock), resolve);
        if (wait === undefined) return;
        wait.onInterrupt = () => {
          withdraw();
          reject(new CfsError("INTERRUPTED", "a signal ended the wait for a lock"));
        };
        if (wait.isInterrupted) wait.onInterrupt();
      }),
    unlock: (lock) => Promise.resolve(table.unlock(requestOf(lock))),
    testLock: (lock) => {
      const held = table.conflict(requestOf(lock));
      return Promise.resolve(held && { ...lock, ...held, owner: held.owner.id });
    },
  };
}

/** Locks in a shared directory are locks of the kernel, so programs on this machine see them. */
import { closeSync, constants } from "node:fs";
import { constants as system } from "node:os";
import { lockEndMax, posixLockEndMax } from "@cfs/core";
import type { ByteLock, OwnerLocks } from "../shares/file-tree.ts";
import type { HostFile } from "./host-file.ts";
import { calls, checked, reopen } from "./system-calls.ts";

const kinds = { read: 0n, write: 1n, none: 2n } as const;

/** Each owner has an open file of its own (F_OFD_SETLK). */
export function openHostLocks(file: HostFile, isReadOnly: boolean): OwnerLocks {
  const writable = isReadOnly ? -system.errno.EROFS : file.open(constants.O_RDWR);
  const fd = writable >= 0 ? writable : checked(reopen(file.fd, constants.O_RDONLY));
  const call = (isTest: boolean, kind: bigint, { begin, end }: ByteLock): [result: number, fields: BigInt64Array] => {
    // The registry decides the bytes that the kernel cannot name.
    if (begin > posixLockEndMax) return [0, BigInt64Array.of(kinds.none, 0n, 0n)];
    const fields = BigInt64Array.of(kind, begin, end >= posixLockEndMax ? 0n : end - begin + 1n);
    return [calls.fdLock(fd, isTest, fields), fields];
  };
  return {
    set(lock) {
      if (lock.type === "write") checked(writable);
      const [result] = call(false, kinds[lock.type], lock);
      return result !== -system.errno.EAGAIN && checked(result) === 0;
    },
    clear: (lock) => void checked(call(false, kinds.none, lock)[0]),
    conflict(lock) {
      const [result, [kind, begin = 0n, length = 0n]] = call(true, kinds[lock.type], lock);
      checked(result);
      const end = length === 0n ? lockEndMax : begin + length - 1n;
      return kind === kinds.none ? null : { type: kind === kinds.read ? "read" : "write", begin, end };
    },
    close: () => closeSync(fd),
  };
}

/** Locks in a shared directory are locks of the kernel, so programs on this machine see them. */
import { closeSync, constants } from "node:fs";
import { constants as system } from "node:os";
import { lockEndMax } from "@cfs/core";
import type { ByteLock, OwnerLocks } from "../shares/file-tree.ts";
import type { HostFile } from "./host-file.ts";
import { calls, checked, reopen } from "./system-calls.ts";

const kinds = { read: 0, write: 1, none: 2 } as const;

/** Each owner has an open file of its own (F_OFD_SETLK). */
export function openHostLocks(file: HostFile, isReadOnly: boolean): OwnerLocks {
  const writable = isReadOnly ? -system.errno.EROFS : file.open(constants.O_RDWR);
  const fd = writable >= 0 ? writable : checked(reopen(file.fd, constants.O_RDONLY));
  const call = (isTest: boolean, kind: number, { begin, end }: ByteLock): [number, number, number, number] => {
    const fields = BigInt64Array.from([kind, begin, end === lockEndMax ? 0 : end - begin + 1], BigInt);
    return [calls.fdLock(fd, isTest, fields), Number(fields[0]), Number(fields[1]), Number(fields[2])];
  };
  return {
    set(lock) {
      if (lock.type === "write") checked(writable);
      const [result] = call(false, kinds[lock.type], lock);
      return result !== -system.errno.EAGAIN && checked(result) === 0;
    },
    clear: (lock) => void checked(call(false, kinds.none, lock)[0]),
    conflict(lock) {
      const [result, kind, start, length] = call(true, kinds[lock.type], lock);
      checked(result);
      const end = length === 0 ? lockEndMax : Math.min(lockEndMax, start + length - 1);
      return kind === kinds.none ? null : { type: kind === kinds.read ? "read" : "write", begin: Math.min(start, end), end };
    },
    close: () => closeSync(fd),
  };
}

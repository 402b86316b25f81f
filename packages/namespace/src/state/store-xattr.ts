/** Sets or removes an extended attribute: its value, and its name in the inode. */
import { chargeXattr } from "../quotas/charges.ts";
import type { Inode } from "./records.ts";
import type { State } from "./state.ts";

/** Names and value move together. The inode has been announced as changing. */
export function storeXattr(state: State, inode: Inode, name: string, value: Uint8Array | null): void {
  chargeXattr(state, inode, name, value);
  const exists = inode.xattrNames.includes(name);
  if (value === null) {
    if (!exists) return;
    inode.xattrNames = inode.xattrNames.filter((other) => other !== name);
  } else if (!exists) {
    inode.xattrNames = [...inode.xattrNames, name].toSorted((a, b) => (a < b ? -1 : 1));
  }
  state.setXattr(inode.ino, name, value);
}

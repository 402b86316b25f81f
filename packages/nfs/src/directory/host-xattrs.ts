/** The extended attributes of a file in a shared directory. Names have one character a byte. */
import type { Caller } from "@cfs/vfs";
import { xattrBytesMax } from "../limits.ts";
import type { XattrChange } from "../shares/file-tree.ts";
import { actingAs, calls, checked, pathOf, terminated } from "./system-calls.ts";

const scratch = Buffer.allocUnsafeSlow(xattrBytesMax);

export function hostXattr(fd: number, name: string): Uint8Array {
  return new Uint8Array(scratch.subarray(0, checked(calls.xattrGet(terminated(pathOf(fd)), terminated(name), scratch))));
}

export function hostXattrNames(fd: number): string[] {
  const lengthBytes = checked(calls.xattrList(terminated(pathOf(fd)), scratch));
  return scratch.toString("latin1", 0, lengthBytes).split("\0").slice(0, -1);
}

export function changeHostXattr(fd: number, { name, value, flags }: XattrChange, caller: Caller): void {
  const [path, key] = [terminated(pathOf(fd)), terminated(name)];
  checked(actingAs(caller, () => (value === null ? calls.xattrRemove(path, key) : calls.xattrSet(path, key, value, flags))));
}

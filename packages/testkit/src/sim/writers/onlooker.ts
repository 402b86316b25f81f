/**
 * A second program on a mount, which only looks. It calls the vfs as a gateway does, so its fetches
 * run beside the calls of the kernel, and meet the commands of the same mount on their way.
 */
import { rootInode, unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Vfs } from "@cfs/vfs";

import { superuser } from "../mount/mount-user.ts";
import type { Probe, Viewed } from "./scene.ts";
import type { Writer } from "./writer.ts";

export async function lookOn(writer: Writer, probe: Probe): Promise<void> {
  const { vfs, session } = writer.kernel.mounted;
  const found: InodeNumber[] = [];
  const find = async (): Promise<Viewed> => {
    let [ino, mode] = [rootInode, 0];
    for (const name of probe.path.split("/")) {
      session.checkLeases();
      ({ ino, mode } = (await vfs.lookup(ino, name as Name, superuser, "path")).attributes);
      found.push(ino);
    }
    return { mode, read: (...range) => read(vfs, ino, ...range) };
  };
  await writer.record(probe.input, async () => probe.outputOf(await unless(["NOT_FOUND", "STALE_HANDLE"], find)));
  for (const ino of found) vfs.forget(ino, 1);
}

async function read(vfs: Vfs, ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<Buffer> {
  const { handle } = await vfs.open(ino, 0, superuser);
  const result = await vfs.read(handle, offsetBytes, lengthBytes);
  const bytes = Buffer.concat(result.parts);
  result.release();
  await vfs.release(handle);
  return bytes;
}

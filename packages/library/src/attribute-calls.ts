/** The calls that read and change attributes by a path. */
import { unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { AttributeChange, Attributes, FileSystemStatistics } from "@cfs/vfs";
import type { Abortable, NodeCalls, Path, StatFs } from "./api.ts";
import { integerOf, modeOf, ownerChange, timesChange } from "./arguments.ts";
import type { Calls } from "./calls.ts";
import { checkAborted } from "./node-errors.ts";
import { statsAs } from "./stats.ts";

type StatOptions = Abortable & { readonly bigint?: boolean; readonly throwIfNoEntry?: boolean };

const capabilityName = "security.capability";

/** A kernel does this at a truncation and a change of owners. At a write, the vfs does. */
export async function dropCapability({ vfs, caller }: Calls, ino: InodeNumber): Promise<void> {
  if (!(await vfs.listXattr(ino, caller)).includes(capabilityName)) return;
  await unless(["NO_DATA"], () => vfs.removeXattr(ino, capabilityName, { ...caller, groups: null }));
}

export async function changeAttributes(calls: Calls, ino: InodeNumber, change: AttributeChange): Promise<void> {
  const { vfs, caller } = calls;
  await calls.pace();
  await vfs.setAttributes(ino, { ...change, mustOwnSetId: change.killSetId === true && caller.uid !== 0 }, caller);
  if ((change.uid ?? change.gid) !== undefined) await dropCapability(calls, ino);
}

/** A lookup may only estimate the allocated bytes. */
export async function exactAttributes({ vfs }: Calls, { ino }: Attributes): Promise<Attributes> {
  return (await vfs.getAttributes(ino, true)).attributes;
}

export function statFsOf({ blockSizeBytes, blocks, blocksFree, blocksAvailable, files, filesFree }: FileSystemStatistics): StatFs {
  return { bsize: blockSizeBytes, blocks, bfree: blocksFree, bavail: blocksAvailable, files, ffree: filesFree };
}

type AttributeCall = "stat" | "lstat" | "statfs" | "access" | "chmod" | "chown" | "lchown" | "utimes" | "lutimes";

export function attributeCalls(calls: Calls): Pick<NodeCalls, AttributeCall> {
  const { vfs, caller } = calls;
  const stat = (syscall: string, follows: boolean): NodeCalls["stat"] =>
    ((path: Path, options?: StatOptions) =>
      calls.at(syscall, path, (walk, bytes) => {
        checkAborted(options?.signal);
        const look = async (): Promise<object> =>
          statsAs(await exactAttributes(calls, (await walk.find(bytes, follows)).attributes), options);
        return options?.throwIfNoEntry === false
          ? unless(["NOT_FOUND", "NOT_DIRECTORY"], look).then((stats) => stats ?? undefined)
          : look();
      })) as NodeCalls["stat"];
  const change = (syscall: string, path: Path, follows: boolean, wanted: AttributeChange): Promise<void> =>
    calls.changeAt(syscall, path, async (walk, bytes) => changeAttributes(calls, (await walk.find(bytes, follows)).attributes.ino, wanted));
  return {
    stat: stat("stat", true),
    lstat: stat("lstat", false),
    statfs: ((path: Path, options?: { bigint?: boolean }) =>
      calls.at("statfs", path, async (walk, bytes) => {
        const counts = statFsOf(await vfs.statistics((await walk.find(bytes)).attributes.ino));
        return options?.bigint === true
          ? Object.fromEntries(Object.entries(counts).map(([name, count]: [string, number]) => [name, BigInt(count)]))
          : counts;
      })) as NodeCalls["statfs"],
    access: (path, mode) =>
      calls.at("access", path, async (walk, bytes) =>
        vfs.access((await walk.find(bytes)).attributes.ino, integerOf("mode", mode ?? 0, 0, 7), caller),
      ),
    chmod: async (path, mode) => change("chmod", path, true, { mode: modeOf(mode) }),
    chown: async (path, uid, gid) => change("chown", path, true, ownerChange(uid, gid)),
    lchown: async (path, uid, gid) => change("lchown", path, false, ownerChange(uid, gid)),
    utimes: async (path, atime, mtime) => change("utime", path, true, timesChange(atime, mtime)),
    lutimes: async (path, atime, mtime) => change("lutime", path, false, timesChange(atime, mtime)),
  };
}

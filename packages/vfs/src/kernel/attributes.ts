/**
 * From inode records to what the kernel sees, from its changes to commands, and when a read changes
 * the access time.
 *
 * Access times (mount(8)): `relatime` when atime is not after mtime and ctime, or a day old;
 * `strict` at every read; `noatime` never.
 */
import type { InodeNumber } from "@cfs/core";
import { capabilityName, hasOrigin, inodeFlag, isUnlisted, modeWithoutSetId, setGid, setUid, shownAllocatedBytes } from "@cfs/namespace";
import type { Inode, Moment, SetAttributes } from "@cfs/namespace";
import { quickError } from "../ports/quick-error.ts";
import type { AttributeChange, Attributes, Caller, Time } from "../ports/vfs.ts";

export type AtimeMode = "relatime" | "noatime" | "strict";

/** For commands that the mount makes by itself. */
export const mountCaller: Caller = Object.freeze({ uid: 0, gid: 0, pid: 0, groups: null });

const daySec = 86_400;

/** Does executing the file give somebody the rights of another user or group, or capabilities? */
export function hasPrivileges({ kind, mode, xattrNames }: Inode): boolean {
  return kind === "file" && ((mode & 0o6000) !== 0 || xattrNames.includes(capabilityName));
}

export function attributesOf(inode: Inode): Attributes {
  const attributes: Attributes = {
    ino: inode.ino,
    generation: inode.generation,
    kind: inode.kind,
    mode: inode.mode,
    flags: inode.flags,
    // Programs take 1 for "unknown", and 2 for "it has no subdirectory".
    nlink: isUnlisted(inode) ? Math.min(1, inode.nlink) : inode.nlink,
    uid: inode.uid,
    gid: inode.gid,
    rdev: inode.rdev,
    sizeBytes: inode.sizeBytes,
    allocatedBytes: shownAllocatedBytes(inode),
    atime: { sec: inode.atimeSec, nsec: inode.atimeNsec },
    mtime: { sec: inode.mtimeSec, nsec: inode.mtimeNsec },
    ctime: { sec: inode.ctimeSec, nsec: inode.ctimeNsec },
    birth: { sec: inode.birthSec, nsec: inode.birthNsec },
  };
  return hasOrigin(inode) ? { ...attributes, hasOrigin: true } : attributes;
}

function resolveTime(time: Time | "now" | undefined, now: Moment): Moment | null {
  return time === undefined ? null : time === "now" ? now : { sec: time.sec, nsec: time.nsec };
}

/**
 * Times of "now", or from a kernel's write-back cache (which sends ctime too), ask for write access
 * and not for ownership.
 */
function isTouch({ atime, mtime, ctime }: AttributeChange): boolean {
  return ctime !== undefined || ((atime ?? "now") === "now" && (mtime ?? "now") === "now");
}

/** The change with the mode that set-id bits call for (gateways, set-id.ts). */
export function withSetIdJudged(inode: Inode, change: AttributeChange, caller: Caller): AttributeChange {
  if ((inode.mode & (setUid | setGid)) === 0 || inode.kind === "directory") return change;
  if (change.keepSetId === "always" || (change.keepSetId !== undefined && inode.nlink === 0)) return { mode: inode.mode, ...change };
  if (change.mustOwnSetId !== true || caller.uid === inode.uid || modeWithoutSetId(inode, caller) === inode.mode) return change;
  throw quickError("NOT_PERMITTED", `inode ${inode.ino} belongs to user ${inode.uid}: nobody else may clear its set-id bits by chown(2)`);
}

export function setAttributesOf(ino: InodeNumber, change: AttributeChange, caller: Caller, now: Moment): SetAttributes {
  return {
    type: "setAttributes",
    ino,
    mode: change.mode ?? null,
    uid: change.uid ?? null,
    gid: change.gid ?? null,
    sizeBytes: change.sizeBytes ?? null,
    atime: resolveTime(change.atime, now),
    mtime: resolveTime(change.mtime, now),
    ctime: resolveTime(change.ctime, now),
    isTouch: isTouch(change),
    killSetId: change.killSetId ?? false,
    caller,
    time: now,
  };
}

/** A new access time and nothing else: ctime stays what it is. */
export function atimeUpdateOf(inode: Inode, now: Moment): SetAttributes {
  const change = { atime: now, ctime: { sec: inode.ctimeSec, nsec: inode.ctimeNsec } };
  return setAttributesOf(inode.ino, change, mountCaller, now);
}

/**
 * The access time of a read at `now`. The clock stands still for a tick: a read in the tick of the
 * last change is a nanosecond after it. Otherwise the next read would be due again, and the kernel
 * would drop its pages of the file once more.
 */
export function readTimeOf(inode: Inode, now: Moment): Moment {
  const isOfChange = now.sec === inode.mtimeSec && now.nsec === inode.mtimeNsec;
  const isSameTick = isOfChange || (now.sec === inode.ctimeSec && now.nsec === inode.ctimeNsec);
  return isSameTick && now.nsec < 999_999_999 ? { sec: now.sec, nsec: now.nsec + 1 } : now;
}

function isAfter(sec: number, nsec: number, otherSec: number, otherNsec: number): boolean {
  return sec > otherSec || (sec === otherSec && nsec > otherNsec);
}

export function isAtimeDue(inode: Inode, mode: AtimeMode, now: Moment): boolean {
  if (mode === "noatime" || (inode.flags & inodeFlag.noAtime) !== 0) return false;
  const { atimeSec, atimeNsec } = inode;
  if (mode === "strict") return isAfter(now.sec, now.nsec, atimeSec, atimeNsec);
  if (!isAfter(atimeSec, atimeNsec, inode.mtimeSec, inode.mtimeNsec)) return true;
  return !isAfter(atimeSec, atimeNsec, inode.ctimeSec, inode.ctimeNsec) || now.sec - atimeSec >= daySec;
}

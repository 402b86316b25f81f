/** Options of a session: what each means, its unit, default and range. */
import { release } from "node:os";
import { setImmediate } from "node:timers/promises";
import { CfsError, type Clock, kernelPageBytes, type IdRange } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import type { Awaited } from "./awaited-change.ts";
import { canReadStacks, isCheckingRights, isDying, isInWrite, isWalkingPath } from "./callers.ts";
import type { DeviceLayout } from "./device.ts";
import type { Presented } from "./encode.ts";
import { inHeaderBytes, writeInBytes } from "./protocol.ts";

export interface SessionOptions {
  /**
   * Largest READ and WRITE in bytes, whole pages. Default 1 MiB, the kernel's max_pages_limit; at
   * most what a slot holds.
   */
  readonly maxWriteBytes?: number;
  /** Largest single READ accepted, in bytes. Default: maxWriteBytes. */
  readonly maxReadBytes?: number;
  /**
   * What INIT offers; the kernel caps it at 128 KiB, `readAheadBytes` of mountFuse raises it
   * afterwards. Default 8 MiB.
   */
  readonly maxReadaheadBytes?: number;
  /**
   * Background requests (read-ahead, writeback, async direct I/O) in flight, 1 to 65535.
   * Default 128.
   */
  readonly maxBackground?: number;
  /** Congestion is signalled above this many. Default three quarters of maxBackground. */
  readonly congestionThreshold?: number;
  /**
   * The kernel gathers small writes and owns size and times of files being written. Needs exclusive
   * leases. Default false.
   */
  readonly writebackCache?: boolean;
  /** Default true. The kernel then reads system.posix_acl_* and checks them. */
  readonly posixAcl?: boolean;
  /** The kernel keeps symlink targets until the inode is invalidated. Default true. */
  readonly cacheSymlinks?: boolean;
  /** Pages go only when Vfs.onInvalidate says so, not when mtime changed. Default true. */
  readonly explicitInvalidation?: boolean;
  /** The Vfs may name backing files. This excludes `writebackCache`. Default false. */
  readonly passthrough?: boolean;
  /** Programs may shut the mount down (FS_IOC_SHUTDOWN). Default true. */
  readonly mayShutDown?: boolean;
  /** Changes are refused with EROFS before they reach the Vfs. Default false. */
  readonly readOnly?: boolean;
  /** Changes that are answered only when they are durable. Default "none". */
  readonly awaited?: Awaited;
  /**
   * The kernel reports no sync. So a change is answered only when it is durable, or else the close
   * of its file is. Default false.
   */
  readonly missesSyncs?: boolean;
  /** While it says false, all changes and closes are answered so. Default null: it never does. */
  readonly areChangesKept?: (() => boolean) | null;
  /** The mount has default_permissions, so that access(2) need not be asked. Default true. */
  readonly defaultPermissions?: boolean;
  /** Default null: owners as stored. */
  readonly presented?: Presented | null;
  /**
   * All other users and groups of this machine are nobody in the file system, and the Vfs judges
   * what they may do. Default null: all are allowed.
   */
  readonly allowedIds?: IdRange | null;
  /** Requests with a promised answer before the device is paused. Default 16384. */
  readonly pendingMax?: number;
  /**
   * Whether a thread whose call was interrupted is about to end; null when it cannot be seen.
   * Default: as /proc says.
   */
  readonly isDying?: (threadId: number) => boolean | null;
  /** Whether a thread is resolving a path; null when it cannot be seen. Default: as /proc says. */
  readonly isWalkingPath?: (threadId: number, clock: Clock) => Awaitable<boolean | null>;
  /** Whether its GETATTR only serves a check of permissions. Default: as /proc says. */
  readonly isCheckingRights?: (threadId: number) => boolean;
  /** Whether the truncate of a thread is part of a write; null if unknown. Default: asks /proc. */
  readonly isInWrite?: (threadId: number) => boolean | null;
  /** False: `isWalkingPath` never knows. Default: as /proc says. */
  readonly seesThreads?: boolean;
  /** The size of a page of the kernel. Default: that of this machine. */
  readonly pageBytes?: number;
  /** Default: as uname(2) reports it. */
  readonly kernelRelease?: string;
  /**
   * The server has been away for so long that the session releases interrupted callers that it
   * cannot see. Default: never.
   */
  readonly isOutOfReach?: () => boolean;
  /**
   * Called before requests are answered: what the Vfs knows may have become old while the process
   * stood still. `count` is the number of requests that were waiting.
   */
  readonly beforeRequests?: (count: number) => void;
  /** Resolves in the next turn of the event loop. A simulation has its own loop. */
  readonly nextTurn?: () => Promise<void>;
  /** Log every request at debug level. Default: the environment variable CFS_FUSE_TRACE is set. */
  readonly trace?: boolean;
}

export function completeOptions(options: SessionOptions, layout: DeviceLayout): Required<SessionOptions> {
  const pageBytes = options.pageBytes ?? kernelPageBytes();
  const slotDataBytes = layout.requestBytesMax - inHeaderBytes - writeInBytes;
  const maxWriteBytes = options.maxWriteBytes ?? Math.min(1 << 20, slotDataBytes);
  if (maxWriteBytes % pageBytes !== 0 || maxWriteBytes < pageBytes || maxWriteBytes > slotDataBytes) {
    throw new CfsError("INVALID", `maxWriteBytes ${maxWriteBytes}: whole pages up to the slot's ${slotDataBytes} are allowed`);
  }
  const maxBackground = options.maxBackground ?? 128;
  const congestionThreshold = options.congestionThreshold ?? Math.ceil((maxBackground * 3) / 4);
  if (!isBetween(maxBackground, 1, 65_535) || !isBetween(congestionThreshold, 1, maxBackground)) {
    throw new CfsError(
      "INVALID",
      `maxBackground ${maxBackground}, congestionThreshold ${congestionThreshold}: 1 to 65535, the second not above the first`,
    );
  }
  const pendingMax = options.pendingMax ?? 16_384;
  if (!isBetween(pendingMax, 1, 1 << 20)) throw new CfsError("INVALID", `pendingMax ${pendingMax}: 1 to 1048576 are allowed`);
  return {
    maxWriteBytes,
    maxReadBytes: options.maxReadBytes ?? maxWriteBytes,
    maxReadaheadBytes: options.maxReadaheadBytes ?? 8 << 20,
    maxBackground,
    congestionThreshold,
    writebackCache: options.writebackCache ?? false,
    posixAcl: options.posixAcl ?? true,
    cacheSymlinks: options.cacheSymlinks ?? true,
    explicitInvalidation: options.explicitInvalidation ?? true,
    passthrough: options.passthrough ?? false,
    mayShutDown: options.mayShutDown ?? true,
    readOnly: options.readOnly ?? false,
    awaited: options.awaited ?? "none",
    missesSyncs: options.missesSyncs ?? false,
    areChangesKept: options.areChangesKept ?? null,
    defaultPermissions: options.defaultPermissions ?? true,
    presented: options.presented ?? null,
    allowedIds: options.allowedIds ?? null,
    pendingMax,
    isDying: options.isDying ?? isDying,
    isWalkingPath: options.isWalkingPath ?? isWalkingPath,
    isCheckingRights: options.isCheckingRights ?? isCheckingRights,
    isInWrite: options.isInWrite ?? isInWrite,
    seesThreads: options.seesThreads ?? canReadStacks(),
    pageBytes,
    kernelRelease: options.kernelRelease ?? release(),
    isOutOfReach: options.isOutOfReach ?? (() => false),
    beforeRequests: options.beforeRequests ?? (() => undefined),
    nextTurn: options.nextTurn ?? setImmediate,
    trace: options.trace ?? process.env["CFS_FUSE_TRACE"] !== undefined,
  };
}

function isBetween(value: number, min: number, max: number): boolean {
  return Number.isInteger(value) && value >= min && value <= max;
}

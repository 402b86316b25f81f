/**
 * What /proc says of the thread behind a request, where a request itself does not say enough.
 *
 * A request names its thread by the number that it has in the process namespace of whoever mounted:
 * 0 for a thread outside of it. /proc may belong to another namespace, where the same number is
 * another process; then nothing is read there. Null always means: it cannot be seen from here.
 * Stacks and calls are read by the rules of guarded-proc.ts: a function that asks for them and
 * returns no promise is only for the dispatch of a synchronous request.
 * Source: proc_pid_status(5), credentials(7), pid_namespaces(7); fuse_get_req() in fs/fuse/dev.c.
 */
import { readFileSync, readlinkSync } from "node:fs";
import { open } from "node:fs/promises";
import { CfsError, pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { andThen } from "@cfs/vfs";
import type { Awaitable } from "@cfs/vfs";
import { readAside, readOfSleeper } from "./guarded-proc.ts";
import type { GuardedFile } from "./guarded-proc.ts";
import { openFlag } from "./protocol.ts";

let isProcOfOurNamespace: boolean | null = null;

/**
 * NSpid lists the numbers of this process from the namespace of /proc down to its own: one when
 * both are the same.
 */
function isOurProc(): boolean {
  isProcOfOurNamespace ??= /^NSpid:\s*\d+$/m.test(readProc("self", "status") ?? "");
  return isProcOfOurNamespace;
}

function readProc(thread: number | "self", file: string): string | null {
  try {
    return readFileSync(`/proc/${thread}/${file}`, "latin1");
  } catch {
    // No /proc, or one that hides the processes of others.
    return null;
  }
}

function statusOf(threadId: number): string | null {
  return threadId > 0 && isOurProc() ? readProc(threadId, "status") : null;
}

/**
 * Ids of a caller whom the kernel did not name: where it allows id-mapped mounts, it names only
 * those who make something (FUSE_INVALID_UIDGID).
 */
export const unnamedId = 0xffff_ffff;

/** Whom the thread acts as on files, as the header of a request says it otherwise. */
export function idsOf(threadId: number): { readonly uid: number; readonly gid: number } | null {
  const status = statusOf(threadId);
  // Real, effective, saved, and last the one for files.
  const idOf = (name: string): number =>
    Number(new RegExp(`^${name}:(?:\\s+\\d+){3}\\s+(\\d+)$`, "m").exec(status ?? "")?.[1] ?? unnamedId);
  return status === null ? null : { uid: idOf("Uid"), gid: idOf("Gid") };
}

/** Bits of capabilities(7). */
const capability = { fowner: 1n << 3n, sysPtrace: 1n << 19n, sysAdmin: 1n << 21n };

/** Whether it has CAP_SYS_ADMIN. */
export function isAdministrator(threadId: number): boolean | null {
  return hasCapability(threadId, capability.sysAdmin);
}

/** Whether it has CAP_FOWNER: what the owner of a file may do, it may do with every file. */
export function mayActAsOwner(threadId: number): boolean {
  return hasCapability(threadId, capability.fowner) === true;
}

/** Only what it has here counts, not in a user namespace below. */
function hasCapability(threadId: number, bit: bigint): boolean | null {
  const status = statusOf(threadId);
  if (status === null) return null;
  const capabilities = BigInt(`0x${/^CapEff:\s*([0-9a-f]+)$/m.exec(status)?.[1] ?? "0"}`);
  if ((capabilities & bit) === 0n) return false;
  try {
    return readlinkSync(`/proc/${threadId}/ns/user`) === readlinkSync("/proc/self/ns/user");
  } catch {
    // Its namespaces are hidden from this process.
    return null;
  }
}

function lookNow(threadId: number, name: GuardedFile): string | null {
  return threadId > 0 && isOurProc() ? readOfSleeper(threadId, name) : null;
}

function lookAside(threadId: number, name: GuardedFile, clock: Clock): Awaitable<string | null> {
  return threadId > 0 && isOurProc() ? readAside(threadId, name, clock) : null;
}

/** Yama's strictest setting forbids even root to trace a process. */
function isTracingForbidden(): boolean {
  try {
    return readFileSync("/proc/sys/kernel/yama/ptrace_scope", "latin1").trim() === "3";
  } catch {
    // The kernel has no Yama.
    return false;
  }
}

/** Whether `isWalkingPath` knows all callers. A process needs no right to trace itself. */
export function canReadStacks(): boolean {
  return hasCapability(process.pid, capability.sysPtrace) === true && !isTracingForbidden() && readProc("self", "stack") !== null;
}

/**
 * Whether the thread waits for us while it resolves a path, so that it holds no lock of a
 * directory. Only root may read the stack, and only a thread that sleeps has a whole one.
 */
export function isWalkingPath(threadId: number, clock: Clock): Awaitable<boolean | null> {
  return andThen(lookAside(threadId, "stack", clock), (stack) =>
    stack === null || !/fuse_.*(syscall|ret_from_fork)/s.test(stack)
      ? null
      : /link_path_walk|(path|filename)_(lookup|parent)at/.test(stack),
  );
}

/** A thread that has just sent its request may still be running, and then shows no stack. */
const stackReadsMax = 16;

/**
 * Whether the GETATTR of this thread only serves a check of permissions. The request of stat(2)
 * looks the same. False if it cannot be seen. Source: fuse_permission() in fs/fuse/dir.c.
 */
export function isCheckingRights(threadId: number): boolean {
  for (let count = 0; count < stackReadsMax; count++) {
    const stack = lookNow(threadId, "stack");
    const verdict = stack === null ? false : rightsInStack(stack);
    if (verdict !== null) return verdict;
  }
  return false;
}

/** Null if the stack does not show a thread inside FUSE. */
export function rightsInStack(stack: string): boolean | null {
  if (!stack.includes("fuse_")) return null;
  return / fuse_perm(ission|_getattr)\b/.test(stack) && !/ (fuse_getattr|vfs_getattr)/.test(stack);
}

/** Numbers of system calls, where they are known. 32-bit programs have others. */
const calls = (
  {
    x64: {
      lseek: 8,
      looks: [0, 2, 4, 5, 6, 17, 19, 257, 262, 295, 327, 332],
      truncates: [77],
      writes: [1, 18, 20, 40, 209, 275, 296, 328],
      pwritev2: 328,
    },
    arm64: {
      lseek: 62,
      looks: [56, 63, 65, 67, 69, 79, 80, 286, 291],
      truncates: [46],
      writes: [2, 64, 66, 68, 70, 71, 76, 287],
      pwritev2: 287,
    },
  } as Record<string, { lseek: number; looks: number[]; truncates: number[]; writes: number[]; pwritev2: number }>
)[process.arch];

/** The number and the arguments of a system call. */
type Call = readonly string[] | null;

function isRunning(line: string | null): boolean {
  return line?.startsWith("running") === true;
}

/** The call in which the thread sleeps. It needs the right to trace it. */
function callOf(threadId: number, readsMax: number): Call {
  let line = lookNow(threadId, "syscall");
  for (let count = 1; count < readsMax && isRunning(line); count++) line = lookNow(threadId, "syscall");
  return line?.split(" ") ?? null;
}

/** Whether the thread that has sent a truncate is inside a write, and not inside ftruncate(2). */
export function isInWrite(threadId: number): boolean | null {
  const number = Number(callOf(threadId, stackReadsMax)?.[0]);
  const stack = lookNow(threadId, "stack") ?? "";
  if (/ fuse_(direct_IO|do_truncate)\b/.test(stack)) return true;
  if (/ (fuse_setattr|notify_change)\b/.test(stack) || calls?.truncates.includes(number) === true) return false;
  return calls?.writes.includes(number) === true ? true : null;
}

/** Whether the thread holds the lock of its file. lseek does, and open, read and stat do not. */
export function holdsFileLock(threadId: number, clock: Clock): Awaitable<boolean | null> {
  return andThen(callAside(threadId, clock), (call) => {
    const number = Number(call?.[0]);
    return number === calls?.lseek ? true : calls?.looks.includes(number) === true ? false : null;
  });
}

/** RWF_APPEND and RWF_NOAPPEND of pwritev2(2). */
const callFlag = { append: 0x10, noAppend: 0x20 };
const nap = new Int32Array(new SharedArrayBuffer(4));
const napsMax = 200;
const asideNapsMax = 20;

/** A thread that waits for a core shows its stack, and its arguments only when it sleeps. */
function callWhenAsleep(threadId: number): Call {
  let call = callOf(threadId, 1);
  for (let count = 0; count < napsMax && call?.[0]?.startsWith("running") === true; count++) {
    Atomics.wait(nap, 0, 0, 0.1);
    call = callOf(threadId, 1);
  }
  return call;
}

/** The same off the event loop. `napsLeft` times it waits for a thread that is running. */
function callAside(threadId: number, clock: Clock, napsLeft: number = asideNapsMax): Awaitable<Call> {
  return andThen(lookAside(threadId, "syscall", clock), (line) =>
    isRunning(line) && napsLeft > 0 ? pause(clock, 1).then(() => callAside(threadId, clock, napsLeft - 1)) : (line?.split(" ") ?? null),
  );
}

/** Whether the thread is in a write whose first argument is a descriptor with O_APPEND. */
export function isAppending(threadId: number): boolean {
  const [number, descriptor] = callWhenAsleep(threadId)?.map(Number) ?? [];
  if (number === undefined || calls?.writes.includes(number) !== true) return false;
  const flags = /^flags:\s*([0-7]+)$/m.exec(readProc(threadId, `fdinfo/${descriptor}`) ?? "")?.[1] ?? "0";
  return (Number.parseInt(flags, 8) & openFlag.append) !== 0;
}

/**
 * What the flags of the thread's call say about its WRITE through the page cache. The request has
 * only those of the file.
 */
export function appendsByCall(threadId: number): boolean | null {
  const call = callOf(threadId, 2);
  return appendsBy(isRunning(call?.[0] ?? null) && mayBeInPwritev2(lookNow(threadId, "stack")) ? callWhenAsleep(threadId) : call);
}

/** The same for a direct WRITE. That may be an AIO, whose thread has gone on. */
export function appendsByDirectCall(threadId: number, clock: Clock): Awaitable<boolean | null> {
  return andThen(callAside(threadId, clock, 0), (call) => {
    if (!isRunning(call?.[0] ?? null)) return appendsBy(call);
    return andThen(lookAside(threadId, "stack", clock), (stack) =>
      mayBeInPwritev2(stack) ? andThen(callAside(threadId, clock), appendsBy) : null,
    );
  });
}

function appendsBy(call: Call): boolean | null {
  const flags = calls !== undefined && Number(call?.[0]) === calls.pwritev2 ? Number(call?.[6]) : 0;
  return (flags & callFlag.append) !== 0 ? true : (flags & callFlag.noAppend) !== 0 ? false : null;
}

function mayBeInPwritev2(stack: string | null): boolean {
  return stack !== null && /pwritev|vfs_writev/.test(stack);
}

/**
 * The 32-bit number at an address of its memory. Off this thread, since a process that hangs may
 * hold the lock of its memory.
 */
export async function wordAt(threadId: number, address: number): Promise<number> {
  const memory = await open(`/proc/${threadId}/mem`, "r");
  try {
    const { buffer, bytesRead } = await memory.read(Buffer.alloc(4), 0, 4, address);
    if (bytesRead < 4) throw new CfsError("INVALID", `nothing at the address ${address} of thread ${threadId}`);
    return buffer.readUInt32LE(0);
  } catch (cause) {
    throw new CfsError("INVALID", `the memory of thread ${threadId} cannot be read`, { cause });
  } finally {
    await memory.close();
  }
}

/**
 * CHLD, CONT, STOP, TSTP, TTIN, TTOU, URG, WINCH: all others end a process that neither handles nor
 * ignores them.
 */
const harmless = [17, 18, 19, 20, 21, 22, 23, 28].reduce((set, signal) => set | (1n << BigInt(signal - 1)), 0n);

/** Whether a signal is pending that ends the thread. */
export function isDying(threadId: number): boolean | null {
  const status = statusOf(threadId);
  if (status === null) return null;
  const set = (name: string): bigint => BigInt(`0x${new RegExp(`^${name}:\\s*([0-9a-f]+)$`, "m").exec(status)?.[1] ?? "0"}`);
  return ((set("SigPnd") | set("ShdPnd")) & ~(set("SigBlk") | set("SigIgn") | set("SigCgt") | harmless)) !== 0n;
}

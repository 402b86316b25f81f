/**
 * GETLK, SETLK and SETLKW: fcntl(2) and flock(2) locks that all mounts see.
 *
 * fuse_lk_in: | handle 8 | owner 8 | begin 8 | end 8 | type 4 | pid 4 | lock flags 4 | padding 4 |; fuse_lk_out: | begin 8 | end 8 | type 4 | pid 4 |.
 * Invariant: a program that waits for a lock ends its wait with any signal, as fcntl(2) has it; the
 * kernel starts the call again where SA_RESTART says so.
 */
import { CfsError, lockEndMax, posixLockEndMax } from "@cfs/core";
import type { LockRange } from "@cfs/vfs";
import { Wait, type Context, type Operation, type ReplyWith } from "../context.ts";
import { lockIsWhole, lockType, opcode } from "../protocol.ts";
import type { Request } from "../request.ts";
import { replyEmpty } from "./namespace.ts";

const lockInBytes = 48;

function rangeOf(request: Request): LockRange {
  const [type, end] = [request.u32(32), request.bigint(24)];
  return {
    kind: (request.u32(40) & lockIsWhole) === 0 ? "range" : "whole",
    type: type === lockType.write ? "write" : "read",
    begin: request.bigint(16),
    end: end >= posixLockEndMax ? lockEndMax : end,
    owner: request.hex64(8),
    pid: request.u32(36),
  };
}

const replyTested: ReplyWith<LockRange | null> = (replies, low, upper, lock) => replies.lock(low, upper, lock);

function test(context: Context, request: Request): void {
  context.answer(request, context.vfs.testLock(request.u64(0), rangeOf(request)), replyTested, null);
}

function set(context: Context, request: Request, waits: boolean): void {
  const handle = request.u64(0);
  const range = rangeOf(request);
  if (request.u32(32) === lockType.none) return context.answer(request, context.vfs.unlock(handle, range), replyEmpty, null);
  if (range.begin > range.end) throw new CfsError("INVALID", `a lock from ${range.begin} to ${range.end}`);
  if (range.kind === "range") context.readerCloses.locks(request.pid, handle);
  const wait = new Wait("any signal");
  context.answer(request, context.vfs.lock(handle, range, waits, wait), replyEmpty, null, wait);
}

export const lockOperations: Readonly<Record<number, Operation>> = {
  [opcode.getlk]: { name: "GETLK", bodyBytesMin: lockInBytes, mutates: false, run: test },
  [opcode.setlk]: { name: "SETLK", bodyBytesMin: lockInBytes, mutates: false, run: (context, request) => set(context, request, false) },
  [opcode.setlkw]: { name: "SETLKW", bodyBytesMin: lockInBytes, mutates: false, run: (context, request) => set(context, request, true) },
};

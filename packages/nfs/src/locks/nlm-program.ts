/** NLM version 4, the locks of NFSv3 (RFC 1813, appendix II). */
import { lockEndMax } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { isGuest } from "../rpc/dispatcher.ts";
import type { Call, Procedure, Program } from "../rpc/dispatcher.ts";
import { programs } from "../rpc/message-format.ts";
import { RpcClient } from "../rpc/rpc-client.ts";
import { XdrWriter } from "../rpc/xdr-format.ts";
import { mayRead, mayWrite } from "../shares/file-tree.ts";
import type { ShareTable } from "../shares/share-table.ts";
import { statusOf } from "../status.ts";
import type { Status } from "../status.ts";
import { covers, lockOf } from "./lock-registry.ts";
import type { LockRegistry } from "./lock-registry.ts";
import type { LockWaiters, NlmRequest } from "./lock-waiters.ts";
import { lostLockOf } from "./lost-locks.ts";
import { hostBytesMax, nlmClientKey } from "./status-monitor.ts";
import type { StatusMonitor } from "./status-monitor.ts";

export interface NlmParts {
  readonly shares: ShareTable;
  readonly locks: LockRegistry;
  readonly waiters: LockWaiters;
  readonly monitor: StatusMonitor;
  readonly logger: Logger;
}

const nlmStatuses = ["GRANTED", "DENIED", "NOLOCKS", "BLOCKED", "GRACE", "DEADLOCK", "ROFS", "STALE", "FBIG", "FAILED"] as const;
type NlmStatus = (typeof nlmStatuses)[number];
type Handler = (parts: NlmParts, call: Call) => Promise<NlmStatus>;

const byStatus: Partial<Record<Status, NlmStatus>> = {
  GRACE: "GRACE",
  DELAY: "GRACE",
  NO_GRACE: "DENIED",
  NOSPC: "NOLOCKS",
  ROFS: "ROFS",
  STALE: "STALE",
  BADHANDLE: "STALE",
};
const objectBytesMax = 1024;
const lingeringMax = 64;

export function nlmProgram(parts: NlmParts): Program {
  const lingering = new Set<RpcClient>();
  const procedures: Record<number, Procedure> = {
    22: { name: "NM_LOCK", run: (call) => answer(parts, call, lock) },
    23: { name: "FREE_ALL", run: (call) => parts.monitor.restarted(call) },
  };
  Object.entries({ TEST: test, LOCK: lock, CANCEL: cancel, UNLOCK: unlock }).forEach(([name, handler], index) => {
    procedures[1 + index] = { name, run: (call) => answer(parts, call, handler) };
    procedures[6 + index] = { name: `${name}_MSG`, run: (call) => answerByCall(parts, call, handler, 11 + index, lingering) };
  });
  return { name: "nlm", number: programs.nlm, version: 4, allowsUdp: true, procedures };
}

async function answer(parts: NlmParts, call: Call, handler: Handler): Promise<NlmStatus> {
  const { mark } = call.reply.string(call.args.string(objectBytesMax));
  call.reply.u32(0);
  // The lock service of Linux sends AUTH_SYS also for a mount with Kerberos.
  const exempt = { ...call, isExempt: true };
  const status = await handler(parts, parts.shares.hasKerberos ? exempt : call).catch(
    (reason: unknown) => byStatus[statusOf(reason, parts.logger)] ?? "FAILED",
  );
  call.reply.patch(mark, nlmStatuses.indexOf(status));
  return status;
}

/**
 * The BSD family wants the result as a call to its own lock service. macOS never answers that call,
 * so nothing waits for the answer. The connection lingers until then or until its time limit,
 * because a service may drop the unread calls of a closed connection.
 */
async function answerByCall(
  parts: NlmParts,
  call: Call,
  handler: Handler,
  procedure: number,
  lingering: Set<RpcClient>,
): Promise<NlmStatus> {
  const { address, localAddress } = call.peer;
  if (!parts.shares.allowsLocks(call)) return "FAILED";
  const reply = new XdrWriter();
  const status = await answer(parts, { ...call, reply }, handler);
  const note = (reason: unknown): void =>
    parts.logger.debug("a client did not confirm the result of its lock request", { client: address, reason: String(reason) });
  const end = (client: RpcClient): void => {
    lingering.delete(client);
    client[Symbol.dispose]();
  };
  try {
    const client = await RpcClient.connectTo(address, localAddress, programs.nlm, 4);
    for (const oldest of lingering) if (lingering.size >= lingeringMax) end(oldest);
    lingering.add(client);
    void client
      .call(programs.nlm, 4, procedure, reply)
      .catch(note)
      .finally(() => end(client));
  } catch (reason) {
    note(reason);
  }
  return status;
}

function readRequest({ shares }: NlmParts, call: Call, isWrite: boolean): NlmRequest & { readonly handle: string } {
  const { args, peer } = call;
  const { rest } = args;
  const [host, handle, , pid] = [args.string(hostBytesMax), args.string(objectBytesMax), args.string(objectBytesMax), args.u32()];
  const range = lockOf(isWrite, args.bigint(), args.bigint());
  if (isGuest(call)) shares.refuse(shares.list, peer);
  const owner = { ...shares.locate(handle, call), client: nlmClientKey(peer, host), name: String(pid) };
  return { peer, handle, owner, lock: range, pid, encoded: rest.toString("latin1", 0, rest.length - args.rest.length) };
}

async function test(parts: NlmParts, call: Call): Promise<NlmStatus> {
  const request = readRequest(parts, call, call.args.bool());
  (await parts.shares.open(request.handle, call)).mustBeFile();
  const held = await parts.locks.test(request.owner, request.lock);
  if (held === null) return "GRANTED";
  call.reply
    .bool(held.type === "write")
    .u32(held.pid)
    .string("");
  call.reply.bigint(held.begin).bigint(held.end === lockEndMax ? 0n : held.end - held.begin + 1n);
  return "DENIED";
}

async function lock(parts: NlmParts, call: Call): Promise<NlmStatus> {
  const { args } = call;
  const [waits, request, isReclaim, state] = [args.bool(), readRequest(parts, call, args.bool()), args.bool(), args.u32()];
  if (isReclaim) return parts.locks.lost.whileReclaiming(request.owner.client, () => reclaim(parts, call, request, state));
  await (await parts.shares.open(request.handle, call)).mustAllowData(request.lock.type === "write" ? mayWrite : mayRead);
  parts.monitor.states.set(request.owner.client, state);
  await parts.waiters.cancel(request);
  if ((await parts.locks.lock(request.owner, request.lock, false, request.pid)) === null) return "GRANTED";
  if (!waits) return "DENIED";
  if (parts.waiters.wouldDeadlock(request)) return "DEADLOCK";
  parts.waiters.add(request);
  return "BLOCKED";
}

/** A client tells no program of a failed reclaim, and does not try again. */
async function reclaim(parts: NlmParts, call: Call, request: ReturnType<typeof readRequest>, state: number): Promise<NlmStatus> {
  const { locks } = parts;
  const { owner, lock: wanted } = request;
  parts.monitor.states.set(owner.client, state);
  // After a late notice, a machine also reclaims the locks that it has got since the restart.
  let isHeld = locks.grace.secondsLeft === 0 && locks.rangesOf(owner).some((held) => covers(held, wanted));
  try {
    if (!isHeld && !locks.lost.has(owner)) {
      // Linux reclaims as root, who may be squashed. The registry checks the client instead.
      (await parts.shares.open(request.handle, call)).mustBeFile();
      await parts.waiters.cancel(request);
      isHeld = (await locks.lock(owner, wanted, true, request.pid)) === null;
    }
    return isHeld ? "GRANTED" : "DENIED";
  } finally {
    if (!isHeld) {
      parts.logger.error("a client has lost a lock while the gateway was away, and gets errors for that file", {
        client: call.peer.address,
      });
      locks.lost.add(lostLockOf(owner, wanted));
      await locks.updateRecords();
    }
  }
}

async function cancel(parts: NlmParts, call: Call): Promise<NlmStatus> {
  call.args.bool();
  await parts.waiters.cancel(readRequest(parts, call, call.args.bool()));
  return "GRANTED";
}

async function unlock(parts: NlmParts, call: Call): Promise<NlmStatus> {
  const request = readRequest(parts, call, false);
  const wasLost = parts.locks.isLost(request.owner);
  await parts.locks.unlock(request.owner, request.lock);
  if (parts.locks.lost.unlock(request.owner, request.lock) || wasLost) await parts.locks.updateRecords();
  return "GRANTED";
}

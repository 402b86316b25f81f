/** A session of NFSv4.1 or 4.2 for calls that no ordinary client sends. */
import { randomUUID } from "node:crypto";
import { programs } from "@cfs/nfs/testing";
import type { RpcClient, XdrReader } from "@cfs/nfs/testing";
import { encode, statusName } from "./raw-client.ts";
import type { Field } from "./raw-client.ts";

export const op = {
  access: 3,
  close: 4,
  getAttributes: 9,
  lock: 12,
  testLock: 13,
  lookup: 15,
  lookupParent: 16,
  open: 18,
  putHandle: 22,
  putRoot: 24,
  read: 25,
  readDirectory: 26,
  remove: 28,
  saveHandle: 32,
  setAttributes: 34,
  verify: 37,
  write: 38,
  backChannel: 40,
  bindConnection: 41,
  exchangeId: 42,
  createSession: 43,
  destroySession: 44,
  freeState: 45,
  deviceInfo: 47,
  layoutGet: 50,
  layoutReturn: 51,
  sequence: 53,
  reclaimComplete: 58,
  allocate: 59,
  copy: 60,
  deallocate: 62,
  layoutError: 64,
  seek: 69,
  clone: 71,
  getXattr: 72,
  setXattr: 73,
  listXattrs: 74,
  removeXattr: 75,
} as const;

/** The reply begins behind the status of the first operation. */
export interface Outcome {
  readonly status: string;
  readonly reply: XdrReader;
}

export function compound(rpc: Pick<RpcClient, "call">, ...operations: Field[][]): Promise<Outcome> {
  return compoundOf(1, rpc, ...operations);
}

async function compoundOf(minorVersion: number, rpc: Pick<RpcClient, "call">, ...operations: Field[][]): Promise<Outcome> {
  const reply = await rpc.call(programs.nfs, 4, 1, encode("", minorVersion, operations.length, ...operations.flat()));
  const status = statusName(reply.u32());
  reply.skip(16);
  return { status, reply };
}

export interface RawSession {
  readonly id: { readonly fixed: string };
  readonly clientId: bigint;
  sequence: number;
  minorVersion: number;
  /** Runs operations after a SEQUENCE that asks to keep the reply. */
  send(...operations: Field[][]): Promise<Outcome>;
  /** Runs one operation on a file. */
  run(handle: string, ...operation: Field[]): Promise<Outcome>;
}

/** Padding, the sizes of a request, a reply and a kept reply, operations, slots, and no RDMA. */
export const channel: readonly number[] = [0, 1 << 20, 1 << 20, 8192, 8, 1, 0];

/** The client has not sent RECLAIM_COMPLETE. */
export async function beginSession(rpc: Pick<RpcClient, "call">, name: string = randomUUID(), fore = channel): Promise<RawSession> {
  const { status, reply } = await compound(rpc, [op.exchangeId, 1n, name, 0, 0, 0]);
  if (status !== "OK") throw new Error(status);
  const clientId = reply.bigint();
  const created = await compound(rpc, [op.createSession, clientId, reply.u32(), 0, ...fore, ...channel, 0, 0]);
  if (created.status !== "OK") throw new Error(created.status);
  const session: RawSession = {
    id: { fixed: created.reply.fixed(16) },
    clientId,
    sequence: 0,
    minorVersion: 1,
    send: (...operations) => compoundOf(session.minorVersion, rpc, [op.sequence, session.id, ++session.sequence, 0, 0, 1], ...operations),
    run: (handle, ...operation) => session.send([op.putHandle, handle], operation),
  };
  return session;
}

export async function openSession(rpc: Pick<RpcClient, "call">, name?: string): Promise<RawSession> {
  const session = await beginSession(rpc, name);
  await session.send([op.reclaimComplete, 0]);
  return session;
}

/** The result of an operation on a file. It rejects with the name of any other status than OK. */
export async function resultOf(session: RawSession, handle: string, ...operation: Field[]): Promise<XdrReader> {
  const { status, reply } = await session.run(handle, ...operation);
  if (status !== "OK") throw new Error(status);
  // The results of SEQUENCE and PUTFH come first.
  reply.skip(52);
  return reply;
}

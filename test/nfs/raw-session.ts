/** A session of NFSv4.1 for calls that no ordinary client sends. */
import { randomUUID } from "node:crypto";
import { programs } from "@cfs/nfs/testing";
import type { RpcClient, XdrReader } from "@cfs/nfs/testing";
import { encode, statusName } from "./raw-client.ts";
import type { Field } from "./raw-client.ts";

export const op = {
  lock: 12,
  open: 18,
  putHandle: 22,
  remove: 28,
  write: 38,
  exchangeId: 42,
  createSession: 43,
  freeState: 45,
  sequence: 53,
} as const;

/** The reply begins behind the status of the first operation. */
export interface Outcome {
  readonly status: string;
  readonly reply: XdrReader;
}

async function compound(rpc: RpcClient, ...operations: Field[][]): Promise<Outcome> {
  const reply = await rpc.call(programs.nfs, 4, 1, encode("", 1, operations.length, ...operations.flat()));
  const status = statusName(reply.u32());
  reply.skip(16);
  return { status, reply };
}

export interface RawSession {
  sequence: number;
  /** Runs one operation on a file. */
  run(handle: string, ...operation: Field[]): Promise<Outcome>;
}

export async function openSession(rpc: RpcClient): Promise<RawSession> {
  const { status, reply } = await compound(rpc, [op.exchangeId, 1n, randomUUID(), 0, 0, 0]);
  if (status !== "OK") throw new Error(status);
  const channel = [0, 1 << 20, 1 << 20, 8192, 8, 1, 0];
  const fixed = (await compound(rpc, [op.createSession, reply.bigint(), reply.u32(), 0, ...channel, ...channel, 0, 0])).reply.fixed(16);
  return {
    sequence: 0,
    run(this: RawSession, handle, ...operation) {
      return compound(rpc, [op.sequence, { fixed }, ++this.sequence, 0, 0, 1], [op.putHandle, handle], operation);
    },
  };
}

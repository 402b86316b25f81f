/**
 * Counts the messages of a whole cluster by their kind.
 *
 * A message is what leaves on one connection at once. It counts once, under the kind of its first
 * frame. An attempt to connect and a close count as one message each.
 */
import { isMarkFrame } from "@cfs/cluster";
import { ByteReader } from "@cfs/core";
import { firstGroup } from "@cfs/engine";
import { decodePeerBatch } from "@cfs/replication";
import type { ReceivedFrame } from "@cfs/rpc";
import { decodeClientMessage, decodeServerMessage } from "@cfs/session";
import type { SimCluster } from "../mount/sim-cluster.ts";

export type MessageCounts = ReadonlyMap<string, number>;

/** Reads the start of a frame of call-streams.ts. A reply has no name. */
function callOf(head: Uint8Array): { readonly id: number; readonly name: string | null } {
  const reader = new ByteReader(head.subarray(2), "call of a node");
  const value = (): number | string => (reader.u8() === 6 ? reader.utf8() : reader.varint());
  const [length, id] = [value(), Number(value())];
  return { id, name: length === 3 ? null : String([value(), value(), value()][2]) };
}

function raftKindOf({ head, payload }: ReceivedFrame): string {
  const bytes = payload.length === 0 ? head : payload;
  if (isMarkFrame(bytes)) return "mark";
  return decodePeerBatch(bytes)[0]?.group === firstGroup ? "of the first shard" : "of other shards";
}

/** No node may start meanwhile: the hello of a Raft stream has no kind. */
export async function countMessages({ wires, servers }: SimCluster, work: () => Promise<unknown>): Promise<MessageCounts> {
  const counts = new Map<string, number>();
  const add = (kind: string): void => void counts.set(kind, (counts.get(kind) ?? 0) + 1);
  const openCalls = new Map<string, string>();
  const addCall = (from: number, to: number, head: Uint8Array): void => {
    const { id, name } = callOf(head);
    add(`Shards ${name ?? openCalls.get(`${to}/${id}`) ?? "reply"}`);
    if (name === null) openCalls.delete(`${to}/${id}`);
    else openCalls.set(`${from}/${id}`, name);
  };
  wires.onHandshake = (step, service) => add(`${service} ${step}`);
  wires.onMessage = (from, to, [first], service) => {
    const head = first?.head as Uint8Array;
    if (service === "Shards") addCall(from, to, head);
    else if (service === "Session") add(`Session ${(from > servers.list.length ? decodeClientMessage : decodeServerMessage)(head).type}`);
    else add(service === "Raft" ? `Raft ${raftKindOf(first as ReceivedFrame)}` : service);
  };
  await work();
  wires.onHandshake = () => undefined;
  wires.onMessage = () => undefined;
  return counts;
}

/** Highest first. A kind that has become rarer is left out, so it makes up for no other one. */
export function surplusOf(counts: MessageCounts, usual: MessageCounts): MessageCounts {
  const all = [...counts].map(([kind, count]) => [kind, count - (usual.get(kind) ?? 0)] as const);
  return new Map(all.filter(([, count]) => count > 0).toSorted((one, other) => other[1] - one[1]));
}

export function totalOf(counts: MessageCounts): number {
  return [...counts.values()].reduce((sum, count) => sum + count, 0);
}

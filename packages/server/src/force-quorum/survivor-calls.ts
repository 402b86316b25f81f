/**
 * The calls from the repair to the other survivors, which answer at the address of their stopped
 * server. No server has them. Messages are JSON, and bytes in them are base64.
 */
import { CfsError } from "@cfs/core";
import type { KvReader, KvWrite, NodeRecord } from "@cfs/namespace";
import type { LogPosition } from "@cfs/replication";
import type { MessageCodec, UnaryMethod } from "@cfs/rpc";
import type { NodeSecrets } from "@cfs/trust";
import type { ReplicaFacts } from "../remains/node-remains.ts";
import type { KeyGap } from "../remains/past-damage.ts";

export interface Greeting {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly node: number;
  readonly driveIds: readonly string[];
  /** Its table. */
  readonly nodes: readonly NodeRecord[];
  readonly replicas: readonly ReplicaFacts[];
  readonly hasLoss: boolean;
  /** It has the secret of the authority, or the cluster has no certificates. */
  readonly canIssue: boolean;
  /** It has begun to carry out an order. */
  readonly isBound: boolean;
}

export type Records = readonly (readonly [key: string, value: string])[];

/** What each survivor becomes. */
export interface Order {
  /** Tells two repairs apart, and names the folder with the old journal and state. */
  readonly timeMs: number;
  /** The only voter of all shards. */
  readonly leader: number;
  readonly term: number;
  /** Where the log of each shard begins on the leader. */
  readonly indexes: readonly number[];
  /** The records by which the others know who belongs, until the leader sends the first shard. */
  readonly tables: Records;
  /** Null unless the cluster gets a new authority. */
  readonly secrets: NodeSecrets | null;
}

export interface SoundRecords {
  readonly records: Records;
  /** They can lie behind the last record. */
  readonly gaps: readonly KeyGap[];
}

/** Where a shard can come from: a survivor, or the bucket. */
export interface ShardSource {
  /** From the key `begin` on; none at the end. */
  records(request: { readonly shard: number; readonly begin: string }): Promise<Records>;
  /** The same, after `records` has met damage. A survivor of release 0.4.0 lacks this call. */
  soundRecords(request: { readonly shard: number; readonly begin: string }): Promise<SoundRecords>;
  payload(request: LogPosition & { readonly shard: number }): Promise<string | null>;
}

export interface Survivor extends ShardSource {
  greet(request: null): Promise<Greeting>;
  obey(request: Order & { readonly nodeId: string }): Promise<null>;
}

function json<Value>(): MessageCodec<Value> {
  return {
    encode: (value) => Buffer.from(JSON.stringify(value)),
    decode: (bytes) => {
      try {
        return JSON.parse(Buffer.from(bytes).toString()) as Value;
      } catch (cause) {
        throw new CfsError("INVALID", "a message of the repair is not JSON", { cause });
      }
    },
  };
}

function method<Request, Reply>(name: string): UnaryMethod<Request, Reply> {
  return { kind: "unary", path: `/cfs.repair1.Survivor/${name}`, request: json(), reply: json() };
}

export const survivorService: {
  readonly [Name in keyof Survivor]: UnaryMethod<Parameters<Survivor[Name]>[0], Awaited<ReturnType<Survivor[Name]>>>;
} = {
  greet: method("Greet"),
  records: method("Records"),
  soundRecords: method("SoundRecords"),
  payload: method("Payload"),
  obey: method("Obey"),
};

const pageBytes = 512 << 10;

export const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64");

/** As many as one message takes. */
export async function recordsFrom(kv: KvReader | undefined, begin: string): Promise<Records> {
  let sizeBytes = 0;
  return ((await kv?.scan({ begin, end: "\xff", limit: 2_000 })) ?? [])
    .filter(({ key, value }, at) => (sizeBytes += key.length + value.length) <= pageBytes || at === 0)
    .map(({ key, value }) => [key, base64(value)]);
}

export function writesOf(records: Records): KvWrite[] {
  return records.map(([key, value]) => ({ key, value: Buffer.from(value, "base64") }));
}

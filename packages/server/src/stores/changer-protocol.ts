/** The calls between a server and the process that changes one volume or bucket for it. */
import type { ClientId, InodeNumber } from "@cfs/core";
import type { BucketChange } from "@cfs/s3/admin";
import type { Entrance } from "../files/restorer-protocol.ts";

export const protocolVersion = 2;

export type VolumeOrder = { readonly name: string } & (
  | { readonly verb: "create" | "resize"; readonly sizeBytes: number }
  | { readonly verb: "snapshot" | "rollback"; readonly snapshot: string }
  | { readonly verb: "clone"; readonly source: string }
  | { readonly verb: "delete"; readonly withSnapshots: boolean }
);

export type Order = {
  /** The directory of the tenant, or the root of the file system. */
  readonly top: InodeNumber;
  /** Empty for none. */
  readonly tenant: string;
} & ({ readonly volume: VolumeOrder } | { readonly bucket: BucketChange });

export interface ChangerCalls {
  run(order: Order, session: ClientId): Promise<void>;
}

export interface HostCalls {
  entrance(): Promise<Entrance>;
}

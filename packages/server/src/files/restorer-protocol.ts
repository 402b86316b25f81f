/** What a coordinator and the process of one restore say to each other. */
import type { RestoreResult } from "@cfs/api";
import type { Address, InodeNumber, Name } from "@cfs/core";
import type { Credentials } from "@cfs/rpc";
import type { ListedTrash } from "@cfs/session/server";

/** An upgrade replaces the program under a server that runs. */
export const protocolVersion = 1;

export interface Step {
  readonly phase: string;
  readonly doneCount: number;
  readonly totalCount: number | null;
}

export interface Entrance {
  readonly clusterId: string;
  readonly listen: Address;
  /** Null without certificates. */
  readonly credentials: Credentials | null;
}

export type Order =
  | {
      readonly kind: "trash";
      readonly path: Name[];
      readonly to: Name[] | null;
      readonly entry: ListedTrash | null;
      readonly sinceSec: number | null;
    }
  | { readonly kind: "copy"; readonly consistencyPoint: number; readonly inode: number; readonly to: Name[] }
  | { readonly kind: "in place"; readonly consistencyPoint: number; readonly inode: number; readonly fileName: Name | undefined };

export interface HostCalls {
  /** Also its sign of life. The certificate in the answer can change during a long restore. */
  report(step: Step): Promise<Entrance>;
  begin(session: string): Promise<Order>;
  keepPresent(directory: InodeNumber): Promise<void>;
  confirmSince(sinceSec: number): Promise<number>;
}

export interface RestorerCalls {
  run(id: string): Promise<RestoreResult>;
  stop(): Promise<void>;
}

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

/** A copy that lacks only its last steps: its top loses the mark, and gets these flags. */
export interface Filled {
  readonly top: InodeNumber;
  readonly flags: number;
  readonly result: RestoreResult;
}

export type Order =
  | {
      readonly kind: "trash";
      readonly path: Name[];
      readonly to: Name[] | null;
      readonly entry: ListedTrash | null;
      readonly sinceSec: number | null;
    }
  | {
      readonly kind: "copy";
      readonly consistencyPoint: number;
      readonly inode: number;
      readonly to: Name[];
      /** A server of 0.3.0 lacks the call `filled`. */
      readonly wantsFilled?: true;
    }
  | { readonly kind: "in place"; readonly consistencyPoint: number; readonly inode: number; readonly fileName: Name | undefined };

export interface HostCalls {
  /** Also its sign of life. The certificate in the answer can change during a long restore. */
  report(step: Step): Promise<Entrance>;
  begin(session: string): Promise<Order>;
  keepPresent(directory: InodeNumber): Promise<void>;
  filled(filled: Filled): Promise<void>;
  confirmSince(sinceSec: number): Promise<number>;
}

export interface RestorerCalls {
  run(id: string): Promise<RestoreResult>;
  stop(): Promise<void>;
}

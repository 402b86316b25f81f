/** What a coordinator and its replicator say to each other. A server loads nothing else of here. */
import type { SiteAddRequest, SiteInfo, SiteTokenReply, SiteTokenRequest } from "@cfs/api";
import type { Address, InodeNumber, LogFields, Logger } from "@cfs/core";
import type { History } from "@cfs/namespace";
import type { Credentials } from "@cfs/rpc";
import type { Pair } from "./pair.ts";
import type { SiteCluster, SiteConflict, SiteSnapshots, Verification } from "./replica/ports.ts";

export { addressesMax, isChangingKeys, roles, shownId } from "./pair.ts";
export type { Pair } from "./pair.ts";
export type { SiteConflict } from "./replica/ports.ts";

/** An upgrade replaces the program of the replicator under a server that runs. */
export const protocolVersion = 2;
export const replicatorProgram: URL = new URL("./program/main.ts", import.meta.url);
export const conflictsListedMax = 1_000;

/** What the replicator needs to know of its cluster. */
export interface Orders {
  readonly clusterId: string;
  /** As the server listens. */
  readonly listen: Address;
  /** Of the servers that may coordinate. */
  readonly hosts: readonly string[];
  /** Of the node. Null without certificates. */
  readonly credentials: Credentials | null;
  readonly pairs: readonly Pair[];
}

export type Report = Omit<
  SiteInfo,
  "id" | "path" | "role" | "peerClusterId" | "peerPath" | "address" | "users" | "groups" | "warnings" | "keySinceMs" | "isChangingKeys"
> & {
  /** Absent while no work is due. `progress` changes as long as the replica goes on. */
  readonly work?: { readonly progress: string; readonly cause: string };
};

export interface HostCalls extends History, Pick<SiteCluster, "hasRetentionDefault" | "openAmong" | "shrinkTrash"> {
  orders(): Promise<Orders>;
  connected(session: string): Promise<void>;
  /** By the id of the pair. */
  report(reports: ReadonlyMap<string, Report>): Promise<void>;
  log(level: keyof Logger, message: string, fields: LogFields | undefined): Promise<void>;
  add(pair: Pair): Promise<void>;
  change(id: string, change: Partial<Pair>): Promise<void>;
  /** `isNew` false: they were there when the replicator started. */
  conflicts(id: string, conflicts: readonly SiteConflict[], isNew: boolean): Promise<void>;
  successor(id: string): Promise<InodeNumber | null>;
  snapshotCreate(id: string, name: string): Promise<number>;
  snapshotList: SiteSnapshots["list"];
  snapshotRemove: SiteSnapshots["remove"];
}

export interface ReplicatorCalls {
  /** Follows the newest orders, and reports. It leaves the pairs that are gone. */
  follow(): Promise<void>;
  /** The same, after both sites have looked for changes. */
  refresh(): Promise<void>;
  invite(request: SiteTokenRequest, root: InodeNumber): Promise<SiteTokenReply>;
  /** The directory is `root`, or else a new one with this name in `root`. */
  join(request: SiteAddRequest, root: InodeNumber, newName: string | null): Promise<void>;
  conflicts(id: string): Promise<{ readonly conflicts: readonly SiteConflict[]; readonly count: number }>;
  resolve(id: string, conflictId: string, keep: "mine" | "theirs"): Promise<void>;
  verify(id: string): Promise<Verification>;
  verified(id: string): Promise<Verification | null>;
  stopVerify(id: string): Promise<void>;
}

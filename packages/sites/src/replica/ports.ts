/** What a replica needs from the process that hosts it, and what it offers to that process. */
import type { CfsError, Clock, InodeNumber, Logger } from "@cfs/core";
import type { History } from "@cfs/namespace";
import type { CachedVfs, SnapshotRemote } from "@cfs/vfs";

/** Both sites have "both", or one has "source" and the other "copy". */
export type Role = "both" | "source" | "copy";

export type IdPairs = readonly { readonly theirs: number; readonly mine: number }[];

export interface ReplicaSettings {
  /** Names folders and snapshots: up to 32 letters, digits and dashes. Never used again. */
  readonly id: string;
  /** The shared directory. */
  readonly root: InodeNumber;
  /** True on exactly one site. It sends the first round, and wins at equal times. */
  readonly isFirst: boolean;
  readonly role: Role;
  /** They hold in both directions, so only one site needs them. */
  readonly users: IdPairs;
  readonly groups: IdPairs;
  /** Between two looks for changes. */
  readonly intervalMs: number;
}

export interface SiteSnapshots {
  /** Of the shared directory. Returns the cut. */
  create(name: string): Promise<number>;
  list(): Promise<readonly { readonly name: string; readonly cut: number }[]>;
  remove(name: string): Promise<unknown>;
}

/** What only the coordinator knows, or can do. */
export interface SiteCluster {
  hasRetentionDefault(): Promise<boolean>;
  /** Those that a program has open. */
  openAmong(inos: readonly InodeNumber[]): Promise<readonly InodeNumber[]>;
  /** The trash gives up so many bytes before their time, if it has them. */
  shrinkTrash(bytes: number): Promise<void>;
  /** The directory at the path of the shared one, if that was deleted. */
  successor(): Promise<InodeNumber | null>;
  /** The pair has this directory from now on. */
  share(root: InodeNumber): Promise<void>;
}

/** Of a request and of a reply. */
export const messageBytesMax: number = 8 << 20;

export interface ReplicaPorts {
  /** A client of the whole file system that may act as root. */
  readonly vfs: Pick<CachedVfs, "liveTree" | "statistics" | "quotas">;
  readonly views: Pick<SnapshotRemote, "viewAt">;
  readonly history: History;
  readonly snapshots: SiteSnapshots;
  readonly cluster: SiteCluster;
  /** Calls `answer` of the other site, many at once. It must fail when the link is down. */
  readonly ask: (request: Uint8Array) => Promise<Uint8Array>;
  /** Lets the process do other work, and checks the leases afterwards. */
  readonly turn: () => Promise<void>;
  /** On both sites. A crash can repeat or skip the call; `conflicts` is exact. */
  readonly onConflict: (conflict: SiteConflict) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

export const conflictKinds = ["content", "name", "attributes", "removed", "moved", "one-way"] as const;

export interface SiteConflict {
  /** 12 hex digits, the same on both sites. */
  readonly id: string;
  readonly kind: (typeof conflictKinds)[number];
  /** From the shared directory, with a slash in front. Bytes, as in `Name`. */
  readonly path: string;
  readonly winner: "mine" | "theirs";
  readonly timeMs: number;
  /** Where the losing version is, from the root. Null if the loser is a removal or a move. */
  readonly keptPath: string | null;
  readonly sizeBytes: number;
}

export interface ReplicaStatus {
  readonly phase: "starting" | "idle" | "scanning" | "sending" | "receiving";
  /** Neither site knows of a change that the other one lacks. */
  readonly isInSync: boolean;
  readonly round: number;
  /** For how long changes have waited, or the other site has been silent. */
  readonly lagMs: number;
  /** What is left of the round under way, and what has changed here since. */
  readonly lagBytes: number;
  readonly peerRole: Role | null;
  /** Taken after the last round that has arrived completely. */
  readonly snapshot: string | null;
  readonly conflictCount: number;
  /** Why changes do not arrive here, or there. The replica tries again by itself. */
  readonly problem: CfsError | null;
  readonly peerProblem: CfsError | null;
  /** Since the start of this replica. Bytes are those of files. */
  readonly receivedBytes: number;
  readonly sentBytes: number;
}

export interface Verification {
  readonly entryCount: number;
  readonly bytes: number;
  readonly differenceCount: number;
  /** The first 1,000. Paths are as in `SiteConflict`. */
  readonly differences: readonly { readonly path: string; readonly what: "only here" | "only there" | "attributes" | "content" }[];
  /** False: changes were on their way, and may explain differences. */
  readonly wasInSync: boolean;
}

export interface SiteReplica {
  /** Replicates until the signal, through all failures. It may be called again afterwards. */
  run(signal: AbortSignal): Promise<void>;
  /** Never rejects: errors travel in the reply. */
  answer(request: Uint8Array): Promise<Uint8Array>;
  status(): ReplicaStatus;
  /** Both sites look for changes now, so the next status knows all that has reached a server. */
  refresh(): Promise<void>;
  /** The oldest first. */
  conflicts(countMax: number): Promise<SiteConflict[]>;
  /** The other site follows with the next round. */
  resolve(id: string, keep: "mine" | "theirs"): Promise<void>;
  /** Reads all of both sites. Rounds wait meanwhile. */
  verify(signal: AbortSignal, onProgress?: (soFar: Verification) => void): Promise<Verification>;
  /** After `run` has ended: deletes its snapshots, drafts and state. Losing versions stay. */
  forget(): Promise<void>;
}

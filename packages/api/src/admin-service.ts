/**
 * cfs.v1.Admin in TypeScript: the records of proto/admin.proto and the table of its methods.
 *
 * Invariant: names and fields agree with the .proto file; grpc-interop.test.ts calls every method
 * with a stock client that knows only the file, and admin-service.test.ts compares the table with
 * it.
 */
import type { JsonObject, MessageCodec, ServerStreamMethod, UnaryMethod, WireStruct } from "@cfs/rpc";
import { jsonOf, structOf } from "@cfs/rpc";
import type { ClientEvictReply, ClientEvictRequest, ClientListReply, ClientListRequest, Wait } from "./client-messages.ts";
import { messageCodec } from "./schema.ts";
import type { TierProgress, TierReply, TierSetRequest } from "./tier-messages.ts";
import type { WorkerListReply } from "./worker-messages.ts";

export type DriveState =
  | "DRIVE_UNKNOWN"
  | "DRIVE_ONLINE"
  | "DRIVE_DRAINING"
  | "DRIVE_FAILED"
  | "DRIVE_MISSING"
  | "DRIVE_REBUILDING"
  | "DRIVE_SUSPECT"
  | "DRIVE_AWAY";

export interface Drive {
  /** 32 hex digits. */
  readonly driveId: string;
  readonly path: string;
  readonly state: DriveState;
  readonly capacityBytes: number;
  readonly usedBytes: number;
  readonly reservedBytes: number;
  readonly readErrors: number;
  readonly writeErrors: number;
  readonly checksumErrors: number;
  /** Why it is in this state; empty when it is online. */
  readonly reason: string;
  /** The number of its server. */
  readonly node: number;
  /** The fragments that it stores. */
  readonly fragmentBytes: number;
}

export type StatusRequest = Readonly<Record<never, never>>;

export interface StatusReply {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly version: string;
  readonly uptimeMs: number;
  readonly capacityBytes: number;
  readonly usedBytes: number;
  readonly availableBytes: number;
  /** Acknowledged, but not yet packed with full redundancy. */
  readonly atRiskBytes: number;
  readonly connections: number;
  readonly drives: readonly Drive[];
  /** What needs an operator, worst first; empty when all is well. */
  readonly warnings: readonly string[];
  readonly waits: readonly Wait[];
  /** Figures of every part, for people and dashboards. */
  readonly details: JsonObject;
}

export type DriveListRequest = Readonly<Record<never, never>>;

export interface DriveListReply {
  readonly drives: readonly Drive[];
}

export interface DriveAddRequest {
  /** The server that has the directory; 0 where there is only one. */
  readonly node?: number;
  readonly path: string;
}

export interface DriveRemoveRequest {
  readonly driveId: string;
  /** Without moving its data off first. */
  readonly force: boolean;
}

export interface DriveReplaceRequest {
  readonly oldDriveId: string;
  readonly newPath: string;
}

export interface DriveReply {
  /** null when the server sent none. */
  readonly drive: Drive | null;
}

export interface ScrubRequest {
  /** Empty: all drives. */
  readonly driveId: string;
  /** 0: unlimited. */
  readonly bytesPerSecondMax: number;
}

export interface ScrubProgress {
  readonly bytesChecked: number;
  readonly bytesTotal: number;
  readonly fragmentsChecked: number;
  readonly fragmentsBad: number;
  readonly fragmentsRepaired: number;
  /** Problems found since the last message, one sentence each. */
  readonly findings: readonly string[];
  readonly isDone: boolean;
}

export interface FsckRequest {
  readonly repair: boolean;
}

export interface FsckProgress {
  /** What is checked now, such as "directory tree". */
  readonly phase: string;
  readonly itemsChecked: number;
  /** 0: not known yet. */
  readonly itemsTotal: number;
  readonly problemsFound: number;
  readonly problemsRepaired: number;
  /** Problems found since the last message, one sentence each. */
  readonly findings: readonly string[];
  readonly isDone: boolean;
}

export type NodeState = "NODE_UNKNOWN" | "NODE_UP" | "NODE_DOWN";
/**
 * serves: mounts use it. votes: it can take over. learns: it has a copy of everything, and can be
 * asked to vote.
 */
export type NodeRole = "ROLE_UNKNOWN" | "ROLE_COORDINATES" | "ROLE_VOTES" | "ROLE_LEARNS";

/** A server of the cluster. */
export interface Node {
  /** From 1, in the order of joining. */
  readonly number: number;
  /** 32 hex digits. */
  readonly nodeId: string;
  readonly address: string;
  readonly labels: readonly string[];
  readonly state: NodeState;
  readonly role: NodeRole;
  /** Shards of which it has a replica, and how many there are. */
  readonly replicas: number;
  readonly leads: number;
  readonly shards: number;
  readonly drives: number;
  /** It takes no data, and gives away what it has. */
  readonly isDraining: boolean;
  /** It has made this list. */
  readonly isSelf: boolean;
}

export type NodeListRequest = Readonly<Record<never, never>>;

export interface NodeListReply {
  readonly nodes: readonly Node[];
}

export interface NodeJoinRequest {
  readonly nodeId: string;
  readonly address: string;
  readonly labels: readonly string[];
  readonly driveIds: readonly string[];
}

export interface NodeJoinReply {
  readonly clusterId: string;
  readonly number: number;
  readonly shards: number;
}

export interface ShutdownRequest {
  /** How long to wait for clients to finish; 0: the server's default. */
  readonly graceMs: number;
}

export interface ShutdownReply {
  /** The process that stops. */
  readonly pid: number;
  /**
   * Where that number means something: the machine's boot and the PID namespace. Empty when the
   * server does not know it.
   */
  readonly pidSpace: string;
}

export interface AdminService {
  readonly status: UnaryMethod<StatusRequest, StatusReply>;
  readonly driveList: UnaryMethod<DriveListRequest, DriveListReply>;
  readonly driveAdd: UnaryMethod<DriveAddRequest, DriveReply>;
  readonly driveRemove: UnaryMethod<DriveRemoveRequest, DriveReply>;
  readonly driveReplace: UnaryMethod<DriveReplaceRequest, DriveReply>;
  readonly scrub: ServerStreamMethod<ScrubRequest, ScrubProgress>;
  readonly fsck: ServerStreamMethod<FsckRequest, FsckProgress>;
  readonly clientList: UnaryMethod<ClientListRequest, ClientListReply>;
  readonly clientEvict: UnaryMethod<ClientEvictRequest, ClientEvictReply>;
  readonly nodeList: UnaryMethod<NodeListRequest, NodeListReply>;
  readonly nodeJoin: UnaryMethod<NodeJoinRequest, NodeJoinReply>;
  readonly nodeDrain: UnaryMethod<{ readonly number: number; readonly undo: boolean }, Readonly<Record<never, never>>>;
  readonly rebalance: UnaryMethod<Readonly<Record<never, never>>, { readonly remainingBytes: number }>;
  readonly nodeRemove: UnaryMethod<{ readonly number: number; readonly force?: boolean }, Readonly<Record<never, never>>>;
  readonly trustChange: UnaryMethod<{ readonly command: Uint8Array }, { readonly errno: number }>;
  readonly tierStatus: UnaryMethod<Readonly<Record<never, never>>, TierReply>;
  readonly tierSet: UnaryMethod<TierSetRequest, TierReply>;
  readonly tierFlush: ServerStreamMethod<Readonly<Record<never, never>>, TierProgress>;
  readonly tierRemove: ServerStreamMethod<Readonly<Record<never, never>>, TierProgress>;
  readonly warmup: ServerStreamMethod<{ readonly path: string }, TierProgress>;
  readonly drill: ServerStreamMethod<{ readonly sampleCount: number }, TierProgress>;
  readonly workerList: UnaryMethod<Readonly<Record<never, never>>, WorkerListReply>;
  readonly workerStart: UnaryMethod<{ readonly name: string }, { readonly nodes: readonly number[] }>;
  readonly shutdown: UnaryMethod<ShutdownRequest, ShutdownReply>;
}

function method<Kind extends "unary" | "serverStream", Request extends object, Reply extends object>(
  kind: Kind,
  name: string,
  reply: string | MessageCodec<Reply>,
): { kind: Kind; path: string; request: MessageCodec<Request>; reply: MessageCodec<Reply> } {
  return {
    kind,
    path: `/cfs.v1.Admin/${name}`,
    request: messageCodec<Request>(`cfs.v1.${name}Request`),
    reply: typeof reply === "string" ? messageCodec<Reply>(`cfs.v1.${reply}`) : reply,
  };
}

type WireStatusReply = Omit<StatusReply, "details"> & { readonly details: WireStruct | null };

const wireStatus: MessageCodec<WireStatusReply> = messageCodec("cfs.v1.StatusReply");

const statusReply: MessageCodec<StatusReply> = {
  encode: (status) => wireStatus.encode({ ...status, details: structOf(status.details) }),
  decode(bytes) {
    const status = wireStatus.decode(bytes);
    return { ...status, details: jsonOf(status.details) };
  },
};

export const adminService: AdminService = {
  status: method("unary", "Status", statusReply),
  driveList: method("unary", "DriveList", "DriveListReply"),
  driveAdd: method("unary", "DriveAdd", "DriveReply"),
  driveRemove: method("unary", "DriveRemove", "DriveReply"),
  driveReplace: method("unary", "DriveReplace", "DriveReply"),
  scrub: method("serverStream", "Scrub", "ScrubProgress"),
  fsck: method("serverStream", "Fsck", "FsckProgress"),
  clientList: method("unary", "ClientList", "ClientListReply"),
  clientEvict: method("unary", "ClientEvict", "ClientEvictReply"),
  nodeList: method("unary", "NodeList", "NodeListReply"),
  nodeJoin: method("unary", "NodeJoin", "NodeJoinReply"),
  nodeDrain: method("unary", "NodeDrain", "NodeDrainReply"),
  rebalance: method("unary", "Rebalance", "RebalanceReply"),
  nodeRemove: method("unary", "NodeRemove", "NodeRemoveReply"),
  trustChange: method("unary", "TrustChange", "TrustChangeReply"),
  tierStatus: method("unary", "TierStatus", "TierReply"),
  tierSet: method("unary", "TierSet", "TierReply"),
  tierFlush: method("serverStream", "TierFlush", "TierProgress"),
  tierRemove: method("serverStream", "TierRemove", "TierProgress"),
  warmup: method("serverStream", "Warmup", "TierProgress"),
  drill: method("serverStream", "Drill", "TierProgress"),
  workerList: method("unary", "WorkerList", "WorkerListReply"),
  workerStart: method("unary", "WorkerStart", "WorkerStartReply"),
  shutdown: method("unary", "Shutdown", "ShutdownReply"),
};

/**
 * What cfs states about a call, beyond its messages. The check of access, the way to the handler,
 * the audit log, the history, the dashboard and the client of the commands all read it from here.
 *
 * Invariant: a method of a .proto file does not compile without a definition that names its role.
 */
import type { Method } from "@cfs/rpc";
import type { Access, ScopedRole } from "@cfs/trust";
import type { AdminService } from "../generated/messages.ts";

/** For calls that answer within two seconds. The rest is for a machine that is busy. */
export const quickMs = 15_000;
/** For calls that wait for drives, for mounts or for all shards. */
export const slowMs = 120_000;

export interface Call<Request = never> extends Access {
  /** A browser may make this call. */
  readonly isInDashboard?: true;
  /** How long a command waits for the reply. Default: `slowMs`. A stream has no limit. */
  readonly timeoutMs?: number | ((request: Request) => number);
}

/** How the coordinator runs a call. Each is false by default. */
interface Conduct {
  /** It begins again when the end of a roster interrupts it. */
  readonly isRepeatable?: true;
  /** The same, but only on the same coordinator, whose handler knows how far it came. */
  readonly isResumable?: true;
  /**
   * It may be repeated, and outlives the coordinator too. If its replies have a `cursor`, the next
   * attempt gets the last one in its request.
   */
  readonly isJob?: true;
  /** Dashboards and gateways repeat it all the time, so it must not hold up a new epoch. */
  readonly isPolled?: true;
  /** It needs only the first shard, or changes nothing and fails where it meets a dark one. */
  readonly worksWhileDark?: true;
}

/** The result of a check. Its text follows "the scrub of an administrator has". */
export interface Findings {
  readonly badCount: number;
  readonly repairedCount: number;
  /** What the check could not reach. It is not part of `badCount`. */
  readonly uncheckedCount?: number;
  readonly text: string;
}

export interface Audited<Request = never, Reply = never> {
  /** Its name in the audit log. The log shows the request, without `key` and passwords of URLs. */
  readonly audit: string;
  /**
   * What the history says after "an administrator has". It names fields one by one, so that no
   * secret gets into it. `self` is the server that was asked.
   * Null: the deed also happens without an administrator, and has an event of its own.
   */
  readonly event: ((request: Request, reply: Reply, self: number) => string | Findings) | null;
  /** Nothing may delay its answer, so its only line and its event come before it runs. */
  readonly endsServer?: true;
}

interface Unaudited {
  readonly audit: null;
}

/** The part of the file system that a caller manages. */
export interface Scope {
  /** Of its directory, as it is now. */
  readonly path: string;
  /** Whether a present path lies in it. For a tenant, its own directory does too. */
  readonly has: (path: string) => boolean;
  /**
   * The path to show for a directory of a record, or null if it lies outside. The `path` of a
   * record is old after a rename, so for a tenant the inode decides, at the consistency point or
   * now.
   */
  readonly find: (record: { readonly path: string; readonly inode?: number; readonly consistencyPoint?: number }) => Promise<string | null>;
  /** Null for the grant `manage:PATH`. */
  readonly tenant: { readonly id: string; readonly name: string } | null;
}

/**
 * Opens a call to those who manage one directory, and confines it. `role` and `needsAdmin` do not
 * count for them. For `manage:PATH` the node that was asked applies this, and for the administrator
 * of a tenant the coordinator does. There, a handler gets the tenant from `callingTenant(context)`.
 */
export interface Managed<Request, Reply> {
  readonly by: readonly ScopedRole[];
  /** What the request is about. Each must lie in the scope. Null: it names nothing. */
  readonly pathOf: (request: Request) => string | readonly string[] | null;
  /** In the paths of this call, `\xNN` stands for one byte. */
  readonly hasEscapes?: true;
  /** The snapshots that it names. Each must be one of the tenant. Empty names do not count. */
  readonly snapshotsOf?: (request: Request) => readonly string[];
  /** Fields that are set in the request. */
  readonly demands?: (scope: Scope, request: Request) => Partial<Request>;
  /** Leaves out what lies outside. It gets each message of a stream. */
  readonly shown?: (reply: Reply, scope: Scope) => Reply | Promise<Reply>;
}

/** A call that a viewer can reach does not compile until it says what a viewer is shown. */
type Viewed<Reply> =
  | { readonly role: "viewer"; readonly viewed: (reply: Reply) => Reply }
  | { readonly role: "enrolled"; readonly viewed: ((reply: Reply) => Reply) | null }
  | { readonly role: "operator" | "admin" | "root" | "node"; readonly viewed?: never };

/**
 * Each gives the deed, as it follows "to", if this request needs more than the role of its call.
 */
interface Needs<Request> {
  /** A request that names a path would tell a viewer whether it exists. */
  readonly needsOperator?: (request: Request) => string | false;
  /** Where the stored settings decide, `Policies` asks `setting-rights.ts` instead. */
  readonly needsAdmin?: (request: Request) => string | false;
}

export type AdminCall<Request = never, Reply = never, Last = Reply> = Call<Request> &
  Viewed<Reply> &
  Needs<Request> & { readonly managed?: Managed<Request, Reply> } & Conduct &
  (Audited<Request, Last> | Unaudited);

/** The event of a stream gets its last message, if it has one. */
export type AdminCalls = {
  readonly [Name in keyof AdminService]: AdminService[Name] extends Method<infer Kind, infer Request, infer Reply>
    ? AdminCall<Request, Reply, Kind extends "unary" ? Reply : Reply | undefined>
    : never;
};

/** The admin calls whose names start with one of these words. */
export type CallsAbout<Word extends string> = Pick<AdminCalls, Extract<keyof AdminCalls, `${Word}${string}`>>;

export type Calls<Service> = Readonly<Record<keyof Service, Call>>;

/** A call that changes nothing. */
export const reading = { audit: null, isRepeatable: true, worksWhileDark: true } as const;

/**
 * For `viewed`: no field of the reply can hold the name of a file or directory, not even an error.
 */
export const hasNoNames = <Reply>(reply: Reply): Reply => reply;

/** For `managed`: the administrator of a tenant may call it with a `path` of that tenant. */
export const inTenant: Pick<Managed<{ readonly path: string }, never>, "by" | "pathOf"> = {
  by: ["tenant-admin"],
  pathOf: ({ path }) => path,
};

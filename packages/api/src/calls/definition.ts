/**
 * What cfs states about a call, beyond its messages. The check of access, the way to the handler,
 * the audit log, the history, the dashboard and the client of the commands all read it from here.
 *
 * Invariant: a method of a .proto file does not compile without a definition that names its role.
 */
import type { Method } from "@cfs/rpc";
import type { Access } from "@cfs/trust";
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
  /** Its name in the audit log. The log shows the request, except fields named `key`. */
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

/**
 * Opens a unary call to the grant `manage:PATH`, and confines it. The node that was asked applies
 * this, because the coordinator does not know who is behind a call that is passed on.
 */
export interface Managed<Request, Reply> {
  /** What the request is about. It must lie strictly below PATH. Null: it names nothing. */
  readonly pathOf: (request: Request) => string | null;
  /** Fields that are set in the request, for what only the coordinator can check. */
  readonly demands?: (directory: string) => Partial<Request>;
  /** Leaves out what does not lie below PATH. */
  readonly shown?: (reply: Reply, isManaged: (path: string) => boolean) => Reply;
}

export type AdminCall<Request = never, Reply = never> = Call<Request> & { readonly managed?: Managed<Request, Reply> } & Conduct &
  (Audited<Request, Reply> | Unaudited);

/** The event of a stream gets its last message, if it has one. */
export type AdminCalls = {
  readonly [Name in keyof AdminService]: AdminService[Name] extends Method<infer Kind, infer Request, infer Reply>
    ? AdminCall<Request, Kind extends "unary" ? Reply : Reply | undefined>
    : never;
};

/** The admin calls whose names start with one of these words. */
export type CallsAbout<Word extends string> = Pick<AdminCalls, Extract<keyof AdminCalls, `${Word}${string}`>>;

export type Calls<Service> = Readonly<Record<keyof Service, Call>>;

/** A call that changes nothing. */
export const reading = { audit: null, isRepeatable: true, worksWhileDark: true } as const;

/** What a connection of a client needs from the sessions of its server. */
import type { CfsError, ClientId, Clock, Logger } from "@cfs/core";
import type { EarlierMounts } from "../earlier/earlier-mounts.ts";
import type { ServerMessage } from "../format/server-format.ts";
import type { ClientMessage, Hello } from "../format/session-format.ts";
import type { Allotments } from "./allotments.ts";
import type { LinkLoad } from "./link-load.ts";
import type { LinkRules } from "./link-rules.ts";
import type { LinkTraces } from "./link-traces.ts";
import type { LinkWire } from "./link-wire.ts";
import type { FilePlanner, MountSegments, OtherServers, QuotaPort, SessionFigures, Tenants, TrashPort, Watch } from "./ports.ts";
import type { CommandQueueEvents, CommandQueueParts } from "./proposals.ts";
import type { RequestHandler } from "./request-handler.ts";
import type { Sharing } from "./sharing.ts";

export interface SessionLinkParts extends CommandQueueParts {
  readonly planner?: FilePlanner;
  readonly tenants?: Tenants;
  readonly trash?: TrashPort;
  readonly quotas?: QuotaPort;
  readonly watch?: Watch;
  readonly sharing: Sharing;
  readonly others: OtherServers;
  readonly mountSegments: MountSegments;
  readonly earlierMounts: Pick<EarlierMounts, "adapt">;
  readonly handler: RequestHandler;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly figures: SessionFigures;
}

/** What a client says about itself. It has no place in the order of the session. */
export type Notice = Extract<ClientMessage, { readonly type: "version" | "died" | "stuck" }>;
export type Rejected = ServerMessage & { readonly type: "rejected" };

export interface Admission {
  readonly rejections: readonly Rejected[];
  readonly isSuspended: boolean;
  /** Where the servers of the cluster are. */
  readonly servers: readonly string[];
  readonly coordinator: string;
}

export interface LinkOwner {
  admit(hello: Hello): Promise<Admission>;
  onEnded(isGoodbye: boolean): void;
  onClosed(): void;
  onRejected(rejected: Rejected): void;
  onDropped(reason: string): void;
  onNotice(notice: Notice): void;
  resume(clientId: ClientId): Promise<void>;
  onConflict(conflict: ClientMessage & { readonly type: "conflict" }): void;
}

/** What the commands and the requests of a connection share after its welcome. */
export interface OpenLink extends Pick<CommandQueueEvents, "onRejected"> {
  readonly clientId: ClientId;
  /** The mount is older than 0.4.0. */
  readonly isEarlier: boolean;
  readonly wire: LinkWire;
  readonly rules: LinkRules;
  readonly traces: LinkTraces;
  readonly load: LinkLoad;
  readonly allotments: Allotments;
  readonly drop: (error: CfsError) => void;
}

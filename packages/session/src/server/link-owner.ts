/** What a connection of a client needs from the sessions of its server. */
import type { ClientId } from "@cfs/core";
import type { ServerMessage } from "../format/server-format.ts";
import type { ClientMessage } from "../format/session-format.ts";

export type Hello = ClientMessage & { readonly type: "hello" };
export type Rejected = ServerMessage & { readonly type: "rejected" };

export interface Admission {
  /** The last command of the client that the log has. */
  readonly seq: number;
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
  resume(clientId: ClientId): Promise<void>;
  onConflict(conflict: ClientMessage & { readonly type: "conflict" }): void;
}

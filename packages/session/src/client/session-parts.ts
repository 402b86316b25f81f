/** What the end of a session in the mount needs, and what it says about itself. */
import type { ClientId, Clock, Logger } from "@cfs/core";
import type { Connection } from "@cfs/rpc";
import type { HandOver, RefusedChange, RemoteListener } from "@cfs/vfs";
import type { KeptChanges } from "./kept-changes.ts";
import type { KeptOwner, Rights } from "./kept-header.ts";

/** Confirmed changes that no server will apply. Their payloads are borrowed. */
export interface Refusal extends Pick<SessionClientOptions, "server" | "mountpoint"> {
  readonly owner: KeptOwner | null;
  readonly changes: readonly RefusedChange[];
  readonly reason: string;
  /** Otherwise the session goes on, and further changes may follow. */
  readonly hasSessionEnded: boolean;
}

export interface SessionClientParts {
  /** Connects to HOST:PORT. Without an address: to the coordinator, as far as it is known. */
  readonly connect: (signal: AbortSignal, address?: string) => Promise<Connection>;
  readonly clock: Clock;
  /** The machine's own: a lease ends in real time, also while this process stands still. */
  readonly machineClock: Clock;
  readonly logger: Logger;
  /** See `OutgoingFramesParts`. */
  readonly afterTurn?: ((send: () => void) => void) | undefined;
  /** Takes back the memory of a received payload. */
  readonly give: (buffer: Uint8Array) => void;
  /** A name that no session had before: at the start, and after a session was lost. */
  readonly newClientId: () => ClientId;
  /** Keeps what is on its way for the time after this process; null keeps nothing. */
  readonly kept: KeptChanges | null;
  /** Not for a repeatable session. */
  readonly onRefused?: ((refusal: Refusal) => void) | undefined;
  /** Has the locks of the worker before, and keeps those of this one. */
  readonly handOver?: HandOver | undefined;
  /** The session of the worker before, and the number of its last command. */
  readonly resumed?: { readonly clientId: ClientId; readonly lastSeq: number } | undefined;
  /** The release of this program, which the coordinator shows to people. */
  readonly programVersion?: string | undefined;
  /** Listens until a vfs does. */
  readonly listener?: RemoteListener;
  /**
   * A server says where the others are. `serving`: the one to connect to, empty where nobody is
   * known.
   */
  readonly onServers?: (serving: string, all: readonly string[], isWelcomed: boolean) => void;
}

export interface SessionClientOptions {
  /** HOST:PORT, as the mount was told. */
  readonly server: string;
  readonly host: string;
  readonly mountpoint: string;
  /** Of the certificate. Default: all. */
  readonly rights?: Rights | undefined;
  /** See `KeptBy`. */
  readonly isRepeatable?: boolean | undefined;
  /** See replay.ts. */
  readonly isReplay?: boolean | undefined;
  /** Pause between two attempts to reach the server, milliseconds. */
  readonly retryMs: number;
  /** The kernel has a write-back cache: no other mount may use the file system. */
  readonly isAlone: boolean;
}

export type SessionState =
  | { readonly kind: "connecting"; readonly sinceMs: number; readonly lastError: string }
  | { readonly kind: "connected" }
  | { readonly kind: "closed" };

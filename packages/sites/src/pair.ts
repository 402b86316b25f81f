/** What a cluster stores about a directory that it shares with another site, as JSON. */
import type { InodeNumber } from "@cfs/core";
import type { KeyedCertificate } from "@cfs/trust";
import type { IdPairs, Role } from "./replica/ports.ts";

export const roles = ["both", "source", "copy"] as const;
export const addressesMax = 32;
/** The role that the other site must have. */
export const counterpart: Readonly<Record<Role, Role>> = { both: "both", source: "copy", copy: "source" };

export interface Pair {
  /** 32 hex digits. Only their start is shown, because they name the places at a conduit. */
  readonly id: string;
  readonly root: InodeNumber;
  /** For people, as it was last seen. */
  readonly path: string;
  readonly role: Role;
  /** This site has made the token. */
  readonly isInviter: boolean;
  readonly own: KeyedCertificate;
  /** Null when the token has been used. */
  readonly invitation: { readonly secretHash: string; readonly untilMs: number } | null;
  /** These three are empty until then. */
  readonly peerFingerprint: string;
  readonly peerClusterId: string;
  readonly peerPath: string;
  /**
   * The other site uses this certificate next, or has begun to. Release 0.2.0 stored none of these.
   */
  readonly peerNextFingerprint?: string;
  /** It replaces `own` when the other site accepts it. */
  readonly nextOwn?: KeyedCertificate | null;
  /** Counts the rotations. A site that is behind the other one replaces its key too. */
  readonly keyNumber?: number;
  /** Since when `own` is in use. */
  readonly keySinceMs?: number;
  /** An administrator has asked for it. */
  readonly wantsNewKey?: boolean;
  /** Of an inviter without a conduit. An empty host stands for that of the server. */
  readonly listen: string;
  /** Where the inviter is reached. */
  readonly addresses: readonly string[];
  /** An administrator has named them, so they do not follow the servers. */
  readonly hasFixedAddresses: boolean;
  readonly conduit: string;
  readonly isPaused: boolean;
  /** The other site has removed the pair. */
  readonly isLeft: boolean;
  readonly bytesPerSec: number;
  readonly users: IdPairs;
  readonly groups: IdPairs;
  /** Of the last replicator. The next coordinator ends it. */
  readonly session: string;
}

/** It is in the names of snapshots and folders. */
export function shownId({ id }: Pick<Pair, "id">): string {
  return id.slice(0, 8);
}

export function isChangingKeys({ nextOwn = null, peerNextFingerprint = "", wantsNewKey = false }: Pair): boolean {
  return wantsNewKey || nextOwn !== null || peerNextFingerprint !== "";
}

/** For roles that do not fit. A copy beside "both" is the last step of the way back, half done. */
export function roleAdvice(own: Role, other: Role): string {
  const [oneWay, twoWay] = own === "both" ? ["there", "here"] : ["here", "there"];
  if (own === other) return `for one way, run on one of them: cfs admin site set --role ${counterpart[own]}`;
  if (own === "copy" || other === "copy") return `for one way, run ${twoWay}: cfs admin site set --role source`;
  const merge = `to merge the changes of both, run ${oneWay}: cfs admin site promote`;
  return `${merge}; for one way, if they are merged already, run ${twoWay}: cfs admin site set --role copy`;
}

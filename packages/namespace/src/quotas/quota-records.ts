/**
 * The records and the command of quotas (docs/adr/0045-trees-and-quotas.md).
 *
 * Each shard counts its own inodes, and only the first one has the limits. The state machine
 * refuses nothing for a quota, because the mount has answered its program already.
 */
import type { InodeNumber } from "@cfs/core";

export const quotasMax = 100_000;

/** The numbers on disk and on the wire follow this order. */
export const accountKinds = ["directory", "user", "group"] as const;
export const measures = ["bytes", "inodes"] as const;
export type Measure = (typeof measures)[number];

/** Who is charged: a tree with its nested trees, a user or a group. */
export interface Account {
  readonly kind: (typeof accountKinds)[number];
  readonly id: number;
}

/** Bytes are allocated bytes, so holes are free and each clone counts. */
export type Amount = Readonly<Record<Measure, number>>;

export const noAmount: Amount = { bytes: 0, inodes: 0 };

/** 0 means that there is none. */
export interface Limit {
  readonly hard: number;
  readonly soft: number;
  /** Since when the usage is above the soft limit. */
  readonly overSinceSec: number;
}

export interface Quota extends Account, Readonly<Record<Measure, Limit>> {
  /** After so long above a soft limit, that one is enforced. */
  readonly graceSec: number;
}

export interface QuotaReport extends Quota {
  readonly used: Amount;
  /** Of a directory, one char for each byte. */
  readonly path: string;
  /** False while `used` lacks a part of the files. */
  readonly isCounted: boolean;
  /** "full": a limit that is enforced has been reached. */
  readonly state: "ok" | "soft" | "full";
}

/** How far a shard has come with counting its inodes for their owners. */
export interface OwnerCount {
  readonly after: InodeNumber | 0;
  readonly isDone: boolean;
}

export type QuotaChange =
  | { readonly kind: "set"; readonly quota: Quota }
  | { readonly kind: "remove"; readonly account: Account }
  /** These inodes count for their owners from now on, and so do all new ones. */
  | { readonly kind: "count"; readonly inos: readonly InodeNumber[]; readonly isLast: boolean };

/** Only with `rulesWithSnapshots`. */
export interface ChangeQuotas {
  readonly type: "changeQuotas";
  readonly change: QuotaChange;
}

/** A key for maps. */
export function accountName({ kind, id }: Account): string {
  return `${kind} ${id}`;
}

/** Infinity without a limit. */
export function limitInForce(quota: Quota, measure: Measure, nowSec: number): number {
  const { hard, soft, overSinceSec } = quota[measure];
  if (overSinceSec > 0 && nowSec >= overSinceSec + quota.graceSec) return soft;
  return hard === 0 ? Infinity : hard;
}

/** What a mount tells the coordinator of one account (vfs: quota-gate.ts). */
export interface CreditWish extends Account {
  /** What a waiting call needs. */
  readonly need: Amount;
  /** Spent, and not durable yet. */
  readonly pending: Amount;
  /** Not spent yet. */
  readonly left: Amount;
  /** False: the mount only gives back. */
  readonly wantsMore: boolean;
}

export interface CreditAnswer {
  /** It replaces `left`. */
  readonly credit: Amount;
  /** What is stored leaves no room for the need. Otherwise a lack of credit will pass. */
  readonly isFull: boolean;
}

/** Where an inode lies. */
export interface TreePlace {
  /** The innermost tree that has a use. Links and renames stay inside it. */
  readonly border: InodeNumber | 0;
  /** `Reduction.home`, where dedupe is on. */
  readonly dedupeHome?: InodeNumber;
  /** The directory of its tenant. Servers before 0.4.0 leave it out. */
  readonly tenant?: InodeNumber;
  /** The directories around it that have a quota. */
  readonly quotas: readonly InodeNumber[];
}

/** What the coordinator tells mounts. With it, all places and credits that they have are void. */
export interface QuotaNews {
  readonly hasQuotas: boolean;
  readonly hasTrees: boolean;
  /** A place may have a `dedupeHome`. */
  readonly hasDedupe?: boolean;
  /** Some directory has a trash, so the mount must find out who removes a name. */
  readonly hasTrash?: boolean;
}

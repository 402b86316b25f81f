/**
 * Walks down from a bucket, one name at a time, with the permissions of the caller.
 *
 * Invariant: a walk enters only directories. It never reads a symbolic link.
 */
import { CfsError } from "@cfs/core";
import type { ErrorCode, InodeNumber, Name } from "@cfs/core";
import type { Attributes, Caller, Vfs } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import type { Bucket } from "./store.ts";

/** For the gateway's own records. Never for a key. */
export const superuser: Caller = { uid: 0, gid: 0, pid: 0, groups: null };

const attemptsMax = 64;

export function hasCode(reason: unknown, ...codes: readonly ErrorCode[]): boolean {
  return reason instanceof CfsError && codes.includes(reason.code);
}

/** Whether somebody has removed an inode between two calls of the vfs. */
export function isGone(reason: unknown): boolean {
  return hasCode(reason, "NOT_FOUND", "STALE_HANDLE");
}

/** Runs `attempt` again while it returns undefined or meets a removed inode. */
export async function despiteRaces<T>(attempt: () => Promise<T | undefined>): Promise<T> {
  for (let count = 0; count < attemptsMax; count++) {
    try {
      const result = await attempt();
      if (result !== undefined) return result;
    } catch (reason) {
      if (!isGone(reason)) throw reason;
    }
  }
  throw new S3Error("SlowDown", "Others keep changing this key. Send the request again.");
}

/** No reply shows the times or counts of a directory, so several gateways can share one. */
export async function findEntry(vfs: Vfs, parent: InodeNumber, name: Name, caller: Caller): Promise<Attributes | null> {
  try {
    const { attributes } = await vfs.lookup(parent, name, caller, "rights");
    vfs.forget(attributes.ino, 1);
    return attributes;
  } catch (reason) {
    if (isGone(reason)) return null;
    throw reason;
  }
}

export interface Walk {
  /** The bucket, and then each directory that was found. */
  readonly chain: Attributes[];
  readonly last: Attributes;
  /** The next name belongs to something that is no directory. */
  readonly isBlocked: boolean;
}

/** Goes as far as there are directories. */
export async function walk({ vfs, attributes, caller }: Bucket, names: readonly Name[]): Promise<Walk> {
  const chain = [attributes];
  let last = attributes;
  for (const name of names) {
    const next = await findEntry(vfs, last.ino, name, caller);
    if (next?.kind !== "directory") return { chain, last, isBlocked: next !== null };
    chain.push((last = next));
  }
  return { chain, last, isBlocked: false };
}

export async function findDirectory(bucket: Bucket, names: readonly Name[]): Promise<Attributes | null> {
  const { chain, last } = await walk(bucket, names);
  return chain.length > names.length ? last : null;
}

/**
 * The files of a member, and the locks that guard them.
 *
 * Invariant: while membership.json exists, the secrets and the keytab exist too.
 */
import { chmodSync, closeSync, fsyncSync, openSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { constants } from "node:os";
import { dirname, join } from "node:path";
import { CfsError, domainDirectory, errnoName, membershipPath, readMembership } from "@cfs/core";
import type { Membership } from "@cfs/core";
import { tryLock } from "@cfs/native/files";
import { makeFolder } from "../samba.ts";

export const domainRunDirectory = "/run/cfs-domain";
export const winbindDirectory: string = join(domainRunDirectory, "samba");
export const privateDirectory: string = join(domainDirectory, "private");
export const secretsPath: string = join(privateDirectory, "secrets.tdb");
export const keytabPath: string = join(domainDirectory, "keytab");
/** The membership before the last `leave`. Files still have its ids. */
export const formerPath: string = join(domainDirectory, "former.json");

export function mustBeMember(): Membership {
  const membership = readMembership();
  if (membership !== null) return membership;
  throw new CfsError("NOT_FOUND", "this machine is no member of a domain", { details: { next: "join one: cfs gateway smb join DOMAIN" } });
}

export function flush(path: string): void {
  const descriptor = openSync(path, "r");
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

export function renameDurably(from: string, to: string): void {
  flush(from);
  renameSync(from, to);
  flush(dirname(to));
}

export function writeMembership(membership: Membership): void {
  const draft = join(privateDirectory, "membership.new");
  writeFileSync(draft, `${JSON.stringify(membership, null, 2)}\n`);
  // An NFS gateway may run as another user.
  chmodSync(draft, 0o644);
  renameDurably(draft, membershipPath);
}

export function removeSecrets(): void {
  for (const path of [privateDirectory, keytabPath]) rmSync(path, { recursive: true, force: true });
}

/** Null if another process has it. The kernel frees the lock of a process that dies. */
export function takeLock(name: "winbindd" | "account"): Disposable | null {
  makeFolder(domainRunDirectory, 0o755);
  const path = join(domainRunDirectory, `${name}.lock`);
  const descriptor = openSync(path, "a", 0o600);
  const result = tryLock(descriptor);
  if (result === 0) return { [Symbol.dispose]: () => closeSync(descriptor) };
  closeSync(descriptor);
  if (result === -constants.errno.EAGAIN) return null;
  throw new CfsError("IO", `${path} cannot be locked: ${errnoName(-result)}`);
}

export function lockAccount(): Disposable {
  const lock = takeLock("account");
  if (lock !== null) return lock;
  throw new CfsError("BUSY", "another process changes the membership of this machine", {
    details: { next: "try again when it has ended" },
  });
}

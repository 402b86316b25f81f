/**
 * Whose server this process uses where no certificate proves anything. Each user of a machine can
 * listen on a free port, and would then get all files that a client writes.
 *
 * The choice belongs to the process, as its user does. It lies in CFS_SERVER_USER, so that workers
 * and other child processes inherit it.
 * Invariant: without certificates, a client sends nothing before `mustAcceptServer` has passed.
 */
import type { Socket } from "node:net";
import { CfsError } from "@cfs/core";
import { findUid, peerUserOf } from "@cfs/native";

const variable = "CFS_SERVER_USER";
/** The systemd unit runs the server as this user. */
const serviceUser = "cfs";

/** A name service that fails later must not part a client from its server. */
const uidByName = new Map<string, number>();
let onFirstServer: ((uid: number) => void) | null = null;

function namedUsers(): string[] {
  return (process.env[variable] ?? "").split(",").filter((user) => user !== "");
}

/** Adds users, by name or number, for this process and those that it starts. */
export function acceptServerUsers(users: readonly (string | number)[]): void {
  if (users.length > 0) process.env[variable] = [...new Set([...namedUsers(), ...users.map(String)])].join(",");
}

/** For a process that goes on with the session of one that did not check the user. */
export function acceptFirstServer(onMet: (uid: number) => void): void {
  onFirstServer = onMet;
}

async function isAccepted(uid: number): Promise<boolean> {
  const ownUid = process.geteuid?.();
  if (uid === 0 || uid === ownUid) return true;
  const ofRoot = ownUid === 0 ? [process.env["SUDO_UID"] ?? "0", serviceUser] : [];
  for (const user of [...namedUsers(), ...ofRoot]) {
    const found = uidByName.get(user) ?? (await findUid(user));
    if (found !== null) uidByName.set(user, found);
    if (found === uid) return true;
  }
  return false;
}

/** `connection`: a TCP socket that has read nothing, or the descriptor of a Unix socket. */
export async function mustAcceptServer(connection: Socket | number, peer: string): Promise<void> {
  const user = peerUserOf(connection);
  if (user === "remote")
    throw new CfsError("ACCESS_DENIED", `${peer} is on another machine, so it needs a certificate`, {
      details: { next: "get a token from an administrator, and use it with --token" },
    });
  if (user === "unknown")
    throw new CfsError("UNREACHABLE", `${peer} has closed the connection, or its user has no id in this user namespace`);
  if (onFirstServer !== null) {
    acceptServerUsers([user]);
    onFirstServer(user);
    onFirstServer = null;
  }
  if (await isAccepted(user)) return;
  throw new CfsError("ACCESS_DENIED", `the server at ${peer} belongs to the user ${user}, whom --server-user does not name`, {
    details: {
      next: `if you trust that user with your files, add --server-user ${user} or set ${variable}=${user}; a cluster needs a certificate instead`,
    },
  });
}

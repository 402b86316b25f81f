/**
 * Which users of this machine a listener admits where it has no other proof, such as a certificate:
 * root, its own user, and those of `--allow-user`.
 */
import { CfsError } from "@cfs/core";
import { accountIds } from "./accounts.ts";
import type { PeerUser } from "./peer-user.ts";

const uidMax = 0xffff_fffe;

/** The id of a user who is given by name or by number. Null if there is no such name. */
export async function findUid(user: string): Promise<number | null> {
  if (/^\d+$/.test(user)) return Number(user) <= uidMax ? Number(user) : null;
  return user.includes("\0") ? null : ((await accountIds("user", user))[0] ?? null);
}

/** The same for the values of an option, which must all exist. */
export function uidsOf(option: string, users: readonly string[]): Promise<number[]> {
  const find = async (user: string): Promise<number> => {
    const uid = await findUid(user);
    if (uid !== null) return uid;
    throw new CfsError("INVALID", `${option}: this machine has no user "${user}"`, { details: { next: "give a user's name or number" } });
  };
  return Promise.all(users.map(find));
}

export class Admission {
  /** Those of the option. */
  readonly allowedUids: readonly number[];
  readonly #uids: ReadonlySet<number | undefined>;

  /** `users`: the values of `--allow-user`, names or numbers. */
  static async of(users: readonly string[]): Promise<Admission> {
    return new Admission(await uidsOf("--allow-user", users));
  }

  constructor(allowedUids: readonly number[] = []) {
    this.allowedUids = allowedUids;
    this.#uids = new Set([0, process.geteuid?.(), ...allowedUids]);
  }

  /**
   * Null for an admitted user. `what` has the listener, such as "this server". A listener that
   * serves other machines must look for "remote" first.
   */
  refusal(peer: PeerUser, what: string): CfsError | null {
    if (typeof peer === "number" && this.#uids.has(peer)) return null;
    const rule = `${what} admits only root, its own user and those of --allow-user`;
    if (typeof peer === "number")
      return new CfsError("ACCESS_DENIED", `${rule}, and not the user ${peer}`, {
        details: { next: `use sudo, or start it with --allow-user ${peer}` },
      });
    const why = peer === "remote" ? "this connection comes from another machine" : "the kernel names no user for this connection";
    return new CfsError("ACCESS_DENIED", `${rule}, and ${why}`, {
      details: { next: "connect from its machine, and from the same network and user namespace" },
    });
  }
}

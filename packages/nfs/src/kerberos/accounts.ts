/**
 * Which user a principal is, and which id the name of an owner has. The name service of this
 * machine decides, unless the configuration names the principal.
 *
 * Invariant: a principal without an account is nobody. It is never the anonymous user of a share,
 * who often owns all files there. A principal of the machine's Active Directory is never a local
 * account, whatever its name is.
 */
import { CfsError, RecentMap } from "@cfs/core";
import type { Clock, Logger, Membership } from "@cfs/core";
import type { AcceptedTicket, accountIds } from "@cfs/native";
import type { Credentials } from "../rpc/message-format.ts";
import { refusal } from "../status.ts";

type Domain = Pick<Membership, "realm" | "workgroup" | "ids">;

export interface AccountsParts {
  readonly lookUp: typeof accountIds;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly logger: Logger;
  readonly domain?: Domain | null;
}

export const nobody: Credentials = { uid: 65_534, gid: 65_534, groups: [] };
/** After this time the name service is asked again. */
export const accountMs = 60_000;
const nameBytesMax = 256;

export class Accounts {
  readonly #parts: AccountsParts;
  readonly #users: ReadonlyMap<string, string>;
  readonly #owners = new RecentMap<string, { readonly atMs: number; id: number | "DELAY" | "BADOWNER" }>(4096);

  /** `users` has the name of a user, or UID:GID, by principal. */
  constructor(parts: AccountsParts, users: Readonly<Record<string, string>>) {
    this.#parts = parts;
    this.#users = new Map(Object.entries(users));
  }

  async userOf({ principal, localName }: Pick<AcceptedTicket, "principal" | "localName">): Promise<Credentials> {
    const named = this.#users.get(principal);
    const { domain } = this.#parts;
    if (named === undefined && domain && principal.toUpperCase().endsWith(`@${domain.realm}`))
      return this.#userOfDomain(principal.slice(0, principal.lastIndexOf("@")), domain);
    const numbers = /^(\d+):(\d+)$/.exec(named ?? "")?.slice(1);
    const name = named ?? localName;
    const [uid, gid, ...groups] = numbers?.map(Number) ?? (name === undefined ? [] : await this.#parts.lookUp("user", name));
    return uid === undefined || gid === undefined ? nobody : { uid, gid, groups };
  }

  async #userOfDomain(name: string, { workgroup, ids }: Domain): Promise<Credentials> {
    // Computers and services, and names that winbindd would split in another way.
    if (/[/\\@]|\$$/.test(name)) return nobody;
    const account = `${workgroup}\\${name}`;
    const [uid = 0, gid = 0, ...groups] = await this.#parts.lookUp("user", account);
    // The computer NAME$ also gets a ticket as NAME. If that is a group, winbindd makes up a user
    // with the group's id as uid and gid. By RIDs, no real user has the id of its primary group.
    if (ids.kind === "rid" && uid === gid && uid !== 0) return nobody;
    if ([uid, gid].every((id) => id >= ids.first && id <= ids.last)) return { uid, gid, groups };
    // A winbindd that is away also answers "no such user". Nobody must not own this user's new
    // files.
    throw new CfsError("NOT_FOUND", `${account} has no uid and gid in ${ids.first}-${ids.last}; see: cfs gateway smb domain status`);
  }

  /**
   * `owner` is NAME@DOMAIN as bytes. No call waits for the name service: the client repeats its
   * call, and then the answer is here.
   */
  idOfOwner(kind: "user" | "group", owner: string): number {
    if (owner.length > nameBytesMax) throw refusal("BADOWNER");
    const [key, atMs] = [`${kind} ${owner}`, this.#parts.clock.monotonicMs()];
    const known = this.#owners.get(key);
    if (known !== undefined && atMs - known.atMs < accountMs) {
      if (typeof known.id === "string") throw refusal(known.id);
      return known.id;
    }
    const asked = this.#owners.set(key, { atMs, id: "DELAY" });
    const name = Buffer.from(owner, "latin1").toString();
    this.#parts.lookUp(kind, name.replace(/@[^@]*$/, "")).then(
      ([id]) => (asked.id = id ?? "BADOWNER"),
      (reason: unknown) => {
        this.#owners.delete(key);
        this.#parts.logger.warn("the name of an owner cannot be looked up", { name, reason: String(reason) });
      },
    );
    throw refusal("DELAY");
  }
}

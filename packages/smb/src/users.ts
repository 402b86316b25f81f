/**
 * The passwords of SMB. Each belongs to an account of this machine, which gives the uid and the
 * groups. Running gateways read the same file, so a change counts for the next login.
 */
import { spawnSync } from "node:child_process";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CfsError, shellWord, shownText, UsageError } from "@cfs/core";
import { privateSettings, ridOf } from "./samba-config.ts";
import { makeFolder, Samba } from "./samba.ts";

export interface SmbUser {
  readonly name: string;
  /** Null if the account has been removed. */
  readonly uid: number | null;
}

interface Account extends SmbUser {
  readonly uid: number;
}

/** pdbedit reads no longer line. */
const passwordBytesMax = 254;
const noUid = 0xffff_ffff;

export function accountOf(nameOrUid: string | number): Account | null {
  const { status, stdout } = spawnSync("getent", ["passwd", "--", String(nameOrUid)], { encoding: "utf8", timeout: 30_000 });
  if (status !== 0) return null;
  const [name = "", , uid] = stdout.split(":");
  return { name, uid: Number(uid) };
}

export async function usersOf(samba: Samba): Promise<readonly SmbUser[]> {
  const found = (await samba.run("pdbedit", ["--list"])).matchAll(/^([^:\n]+):(\d+):/gm);
  const users = [...found].map(([, name = "", uid]) => ({ name, uid: Number(uid) === noUid ? null : Number(uid) }));
  return users.toSorted((one, other) => (one.name < other.name ? -1 : 1));
}

function accountForLogin(name: string): Account {
  if (!/^[\p{L}\d_][\p{L}\d_.-]{0,63}$/u.test(name))
    throw new UsageError(`"${shownText(name.slice(0, 100))}" is not a user's name; it has up to 64 letters, digits and . _ -`);
  const account = accountOf(name) ?? accountOf(name.toLowerCase());
  if (account === null) {
    const next = `make it, with the uid that it has on your mounts: useradd --shell /usr/sbin/nologin --uid UID ${shellWord(name)}`;
    throw new CfsError("NOT_FOUND", `this machine has no account ${name}`, { details: { next } });
  }
  if (account.uid === 0 || ridOf(account.uid) >= noUid)
    throw new UsageError(`${name} has the uid ${account.uid}, which cannot log in by SMB`, "choose an ordinary user");
  return account;
}

export class SmbUsers {
  readonly #stateDirectory: string;

  constructor(stateDirectory: string) {
    this.#stateDirectory = stateDirectory;
  }

  list(): Promise<readonly SmbUser[]> {
    return this.#withSamba(usersOf);
  }

  /** Adds the user, or changes the password. It asks for that when all else is in order. */
  async set(name: string, ask: () => Promise<string>): Promise<SmbUser> {
    const account = accountForLogin(name);
    await this.#withSamba(async (samba) => {
      const password = await ask();
      if (password === "" || Buffer.byteLength(password) > passwordBytesMax || /\p{Cc}/u.test(password))
        throw new UsageError(`a password is one line of 1 to ${passwordBytesMax} bytes, without control characters`);
      const user = [`--user=${account.name}`, "-U", String(ridOf(account.uid))];
      await samba.run("pdbedit", ["--create", "--password-from-stdin", ...user], `${password}\n${password}\n`);
    });
    return account;
  }

  remove(name: string): Promise<SmbUser> {
    return this.#withSamba(async (samba) => {
      const user = (await usersOf(samba)).find((one) => one.name.toLowerCase() === name.toLowerCase());
      const details = { next: "see: cfs gateway smb user list" };
      if (user === undefined) throw new CfsError("NOT_FOUND", `${name.slice(0, 100)} is no user of SMB`, { details });
      await samba.run("pdbedit", ["--delete", `--user=${user.name}`]);
      return user;
    });
  }

  async #withSamba<Result>(work: (samba: Samba) => Promise<Result>): Promise<Result> {
    using scratch = mkdtempDisposableSync(join(tmpdir(), "cfs-smb-"));
    const samba = new Samba(scratch.path);
    makeFolder(this.#stateDirectory, 0o700);
    await samba.configure([["global", privateSettings(scratch.path, this.#stateDirectory)]]);
    return await work(samba);
  }
}

/** A directory of this machine as the source or the target of a sync. */
import { constants } from "node:fs";
import { mkdir, open, readFile, realpath, stat, statfs } from "node:fs/promises";
import { dirname } from "node:path";
import { CfsError } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import { byteStringOf } from "../folder.ts";
import type { Entry, Folder, Side } from "../folder.ts";
import { listedTop } from "./listed-folder.ts";
import type { Lister } from "./listed-folder.ts";
import { LocalFolder } from "./local-folder.ts";
import type { Shortcut } from "./local-folder.ts";
import { errorOf, mustSucceed } from "./system-errors.ts";

/** Types of statfs(2). */
const [fuseType, nfsType] = [0x6573_5546, 0x6969];

/** Two mounts of one cluster are two devices, so the birth time stands for the device there. */
async function identityOf(path: string): Promise<string> {
  const [{ dev, ino, birthtimeNs }, { type }] = await Promise.all([stat(path, { bigint: true }), statfs(path)]);
  return `${ino} ${type === fuseType && birthtimeNs !== 0n ? birthtimeNs : dev}`;
}

/** The process of a mount knows nothing of mounts inside its tree, or of a namespace of users. */
async function showsStoredTree(location: string): Promise<boolean> {
  const [mounts = "", ...idMaps] = await Promise.all(
    ["mountinfo", "uid_map", "gid_map"].map((name) => readFile(`/proc/self/${name}`, "latin1")),
  );
  const top = (await realpath(location, "latin1")).replace(/[ \t\n\\]/g, (sign) => `\\${sign.charCodeAt(0).toString(8).padStart(3, "0")}`);
  return !mounts.includes(` ${top}/`) && idMaps.every((map) => /^\s*0\s+0\s+4294967295\s*$/.test(map));
}

export class LocalSide implements Side {
  readonly location: string;
  readonly #shortcut: Shortcut | null;
  readonly #lister: Lister | null;

  constructor(path: string, shortcut: Shortcut | null = null, lister: Lister | null = null) {
    this.location = path;
    this.#shortcut = shortcut;
    this.#lister = lister;
  }

  [Symbol.dispose](): void {
    // Its folders hold the descriptors.
  }

  async ancestry(): Promise<string[]> {
    const top = await realpath(this.location).catch(() => null);
    const identities = top === null ? ["missing"] : [];
    const above = dirname(this.location);
    let at = top ?? (await realpath(above).catch(() => null));
    // It may be a disk that is not mounted.
    if (at === null)
      throw new CfsError("NOT_FOUND", `${above} does not exist`, { details: { next: "mount it, or make it with mkdir -p" } });
    for (; at !== null; at = at === "/" ? null : dirname(at)) identities.push(await identityOf(at));
    return identities;
  }

  open(): Promise<Folder | null> {
    return this.#open().catch((reason: unknown) => {
      const error = errorOf(reason, `open ${this.location}`);
      if (error.code === "NOT_FOUND") return null;
      if (error.code !== "NOT_DIRECTORY") throw error;
      throw new CfsError(error.code, `${this.location} is not a directory`, {
        details: { next: "name a directory; cp -a copies one file" },
      });
    });
  }

  async create({ isBare }: Entry): Promise<Folder> {
    await mkdir(this.location, isBare ? 0o777 : 0o700).catch((reason: unknown) => {
      throw errorOf(reason, `make ${this.location}`);
    });
    return this.#open();
  }

  /** FUSE ignores syncfs(2). On a cfs mount, one fsync covers all earlier changes. */
  async flush(): Promise<void> {
    const [batch, path] = [new FileBatch(), `${byteStringOf(this.location)}/.`];
    batch.syncFileSystem(path);
    batch.sync(path);
    for (const result of await batch.run()) mustSucceed(result, `make ${this.location} durable`);
  }

  async #open(): Promise<Folder> {
    const [{ dev, ino }, { type }] = await Promise.all([stat(this.location), statfs(this.location)]);
    const handle = await open(this.location, constants.O_DIRECTORY);
    const folder = new LocalFolder(
      { handle, device: dev, shortcut: this.#shortcut, isRemote: type === fuseType || type === nfsType },
      handle,
      "",
    );
    if (this.#lister === null || !(await showsStoredTree(this.location).catch(() => false))) return folder;
    return listedTop({ ...this.#lister, device: dev }, folder, ino);
  }
}

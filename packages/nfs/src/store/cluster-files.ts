/**
 * The files below /.nfs-stores of a cluster, by paths of the form FOLDER/FILE. Only root can use
 * them. A share that has only its content or only its metadata in the cluster keeps it there.
 * What gateways know of each other is below /.nfs-gateways in the same way.
 */
import { constants } from "node:fs";
import { CfsError, gatewayFolders, rootInode, unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { namesIn } from "@cfs/vfs";
import type { GuardedVfs } from "@cfs/vfs";
import { superuser } from "../shares/file-tree.ts";
import type { PackFolders, PackStore } from "./pack-store.ts";

export interface ClusterFile extends AsyncDisposable {
  readonly ino: InodeNumber;
  readonly handle: number;
}

const transferBytes = 1 << 20;
const plainWrite = { killSetId: false, fromPageCache: false } as const;

export class ClusterFiles implements PackStore, PackFolders {
  readonly vfs: GuardedVfs;
  readonly location: string;
  readonly gapBytesMax: number = 64 << 10;
  /** Rises whenever the gateway has lost any lock. */
  lockLossCount = 0;
  /** The files whose writes are repeated when their sync fails, or else were never confirmed. */
  readonly repeated: Set<InodeNumber> = new Set();
  #sessionLossCount = 0;
  readonly #topName: string;
  readonly #checkLeases: () => void;

  constructor(vfs: GuardedVfs, server: string, checkLeases: () => void, topName: string = gatewayFolders.nfsStores) {
    this.#topName = topName;
    this.vfs = vfs;
    this.location = `/${topName} of the cfs server ${server}`;
    this.#checkLeases = checkLeases;
    const { isRepeated } = vfs.conflicts;
    vfs.conflicts.isRepeated = (command, names) => ("ino" in command && this.repeated.has(command.ino)) || isRepeated(command, names);
  }

  onSessionLost(): void {
    this.#sessionLossCount++;
    this.lockLossCount++;
  }

  /** With `last`, this makes the file and its folder if they are missing. */
  async #find(path: string, last?: "file" | "directory"): Promise<InodeNumber> {
    const { vfs } = this;
    const names = [this.#topName, ...path.split("/").filter(Boolean)] as Name[];
    let ino = vfs.root ?? rootInode;
    this.#checkLeases();
    for (const [index, name] of names.entries()) {
      const kind = index === names.length - 1 ? last : last && ("directory" as const);
      const node = kind && {
        kind,
        mode: kind === "file" ? 0o600 : 0o700,
        umask: 0,
        rdev: 0,
        target: null,
        ...(last === "directory" && { beside: ino }),
      };
      const made = node && (await unless(["EXISTS"], () => vfs.makeNode(ino, name, node, superuser)));
      const { attributes } = made ?? (await vfs.lookup(ino, name, superuser));
      vfs.forget((ino = attributes.ino), 1);
      if (attributes.uid !== 0)
        throw new CfsError("EXISTS", `${name} in ${this.location} does not belong to root`, { details: { next: "rename it in a mount" } });
    }
    return ino;
  }

  /** Makes the top folder in the shard of the root, if it is missing. */
  top(): Promise<InodeNumber> {
    return this.#find("", "directory");
  }

  async open(path: string, mode: "read" | "create"): Promise<ClusterFile> {
    const { vfs } = this;
    const ino = await this.#find(path, mode === "create" ? "file" : undefined);
    const { handle } = await vfs.open(ino, constants.O_NOATIME | (mode === "read" ? constants.O_RDONLY : constants.O_RDWR), superuser);
    return { ino, handle, [Symbol.asyncDispose]: async () => vfs.release(handle) };
  }

  /** Returns fewer bytes than the target has only at the end of the file. */
  async readInto({ handle }: ClusterFile, offsetBytes: number, target: Uint8Array): Promise<number> {
    for (let count = 0; ;) {
      const wantedBytes = Math.min(transferBytes, target.length - count);
      const result = await this.vfs.read(handle, offsetBytes + count, wantedBytes);
      for (const part of result.parts) {
        target.set(part, count);
        count += part.length;
      }
      result.release();
      if (result.lengthBytes < wantedBytes || count === target.length) return count;
    }
  }

  /** Resolves when the bytes are durable. */
  async writeDurably({ handle }: ClusterFile, offsetBytes: number, views: readonly Uint8Array[]): Promise<void> {
    let place = offsetBytes;
    for (const view of views) {
      for (let at = 0; at < view.length;) at += await this.vfs.write(handle, place + at, view.subarray(at, at + transferBytes), plainWrite);
      place += view.length;
    }
    await this.vfs.sync(handle, false);
  }

  /** The end of a session can fail a call in any way. Such a call can be repeated. */
  async #inSession<T>(work: () => Promise<T>): Promise<T> {
    const lossCount = this.#sessionLossCount;
    const outcome = work();
    await Promise.allSettled([outcome]);
    if (lossCount === this.#sessionLossCount) return outcome;
    throw new CfsError("UNREACHABLE", `the session with ${this.location} has ended`);
  }

  put(name: string, views: readonly Uint8Array[]): Promise<void> {
    return this.#inSession(async () => {
      await using file = await this.open(name, "create");
      await this.writeDurably(file, 0, views);
    });
  }

  read(name: string, offsetBytes: number, target: Uint8Array): Promise<number | null> {
    return this.#inSession(async () => {
      await using file = await unless(["NOT_FOUND"], () => this.open(name, "read"));
      return file && (await this.readInto(file, offsetBytes, target));
    });
  }

  delete(path: string): Promise<void> {
    const [folder = "", name = ""] = path.split("/");
    return this.#inSession(async () => {
      const parent = await unless(["NOT_FOUND"], async () => this.#find(folder));
      if (parent === null) return;
      await unless(["NOT_FOUND"], () => this.vfs.unlink(parent, name as Name, superuser));
      await this.vfs.whenDurable(parent);
    });
  }

  mark(name: string, text: string): Promise<void> {
    return this.put(name, [Buffer.from(text)]);
  }

  async has(name: string): Promise<boolean> {
    return (await unless(["NOT_FOUND"], () => this.#find(name))) !== null;
  }

  async namesIn(folder: string): Promise<string[]> {
    const ino = await unless(["NOT_FOUND"], () => this.#find(folder));
    if (ino === null) return [];
    return (await namesIn(this.vfs, ino, superuser)).filter((name) => !name.startsWith(".")).map((name) => `${folder}/${name}`);
  }
}

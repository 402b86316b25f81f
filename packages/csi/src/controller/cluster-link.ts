/**
 * The controller's way to the cluster: directories and their attributes through a session, and the
 * admin calls. It needs no kernel mount, and follows no symbolic link.
 */
import type { ConnectedVfs } from "@cfs/client";
import { rootInode, unless } from "@cfs/core";
import type { Clock, InodeNumber, Name, Random } from "@cfs/core";
import type { UnaryMethod } from "@cfs/rpc";
import { namesIn } from "@cfs/vfs";
import type { Attributes, Caller } from "@cfs/vfs";
import { refusal } from "../status.ts";
import type { VolumeId } from "../volume-id.ts";

export const superuser: Caller = { uid: 0, gid: 0, pid: 0, groups: null };
const callTimeoutMs = 120_000;
/** A change of the leader takes less, and calls wait for it. */
const awayMsMax = 5_000;

export function namesOf(path: string): Name[] {
  return Buffer.from(path).toString("latin1").split("/").slice(1) as Name[];
}

export class ClusterLink {
  readonly connected: ConnectedVfs;
  /** Aborts when the controller stops. */
  readonly signal: AbortSignal;
  readonly clock: Clock;
  readonly random: Random;

  constructor(connected: ConnectedVfs, signal: AbortSignal, { clock, random }: Pick<ClusterLink, "clock" | "random">) {
    this.clock = clock;
    this.random = random;
    this.connected = connected;
    this.signal = signal;
  }

  /** A session would wait for ever, and Kubernetes would never show the cause. */
  mustBeUp(): void {
    const awayMs = this.connected.waitingMs();
    if (awayMs > awayMsMax)
      throw refusal("UNREACHABLE", `no server of cfs has answered for ${Math.round(awayMs / 1000)} s`, "see: cfs admin status");
  }

  admin<Request, Reply>(method: UnaryMethod<Request, Reply>, request: Request): Promise<Reply> {
    return this.connected.ways.call(method, request, { timeoutMs: callTimeoutMs, signal: this.signal });
  }

  async #lookUp(parent: InodeNumber, name: string): Promise<Attributes | null> {
    const { vfs, remote } = this.connected;
    remote.checkLeases();
    const entry = await unless(["NOT_FOUND", "STALE_HANDLE"], () => vfs.lookup(parent, name as Name, superuser));
    if (entry !== null) vfs.forget(entry.attributes.ino, 1);
    return entry?.attributes ?? null;
  }

  /** Null if there is no directory with this name. */
  async child(parent: InodeNumber, name: string): Promise<InodeNumber | null> {
    const found = await this.#lookUp(parent, name);
    return found?.kind === "directory" ? found.ino : null;
  }

  /** Null if there is no directory with this path. */
  async find(path: string): Promise<InodeNumber | null> {
    let at: InodeNumber | null = rootInode;
    for (const name of namesOf(path)) at = at === null ? null : await this.child(at, name);
    return at;
  }

  /** Null if there is no regular file with this path. */
  async file(path: string): Promise<Attributes | null> {
    const parent = await this.find(path.slice(0, path.lastIndexOf("/")));
    const found = parent === null ? null : await this.#lookUp(parent, namesOf(path).at(-1) as Name);
    return found?.kind === "file" ? found : null;
  }

  async has({ kind, path }: VolumeId): Promise<boolean> {
    return (kind === "block" ? await this.file(path) : await this.find(path)) !== null;
  }

  /** The values of those attributes of a directory whose names are wanted. */
  async attributesOf(path: string, isWanted: (name: string) => boolean): Promise<string[]> {
    const [{ vfs }, ino] = [this.connected, await this.find(path)];
    if (ino === null) return [];
    const names = (await vfs.listXattr(ino, superuser)).filter(isWanted);
    const values = await Promise.all(names.map((name) => unless(["NO_DATA"], () => vfs.getXattr(ino, name))));
    return values.flatMap((value) => (value === null ? [] : Buffer.from(value).toString()));
  }

  /** Finds the directory, or makes it. `beside`: an inode whose shard it goes to. */
  async ensure(parent: InodeNumber, name: string, mode: number, beside?: InodeNumber): Promise<InodeNumber> {
    const { vfs } = this.connected;
    const node = { kind: "directory", mode, umask: 0, rdev: 0, target: null, ...(beside === undefined ? {} : { beside }) } as const;
    const made = await unless(["EXISTS"], () => vfs.makeNode(parent, name as Name, node, superuser));
    if (made !== null) vfs.forget(made.attributes.ino, 1);
    const found = await this.child(parent, name);
    if (found === null) throw refusal("EXISTS", `${name} is in the way, because it is no directory`, "rename it in a mount");
    return found;
  }

  async namesIn(directory: InodeNumber): Promise<string[]> {
    return (await namesIn(this.connected.vfs, directory, superuser)).filter((name) => name !== "." && name !== "..");
  }
}

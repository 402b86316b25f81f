/**
 * Volumes as files of a cluster. Any number of gateways and commands can use them at once.
 *
 *     /.volumes/records/NAME      an empty file; the record is its attribute trusted.cfs.record.VERSION
 *     /.volumes/records/.locks    an empty file; each lock and each claim is a lock on one byte
 *     /.volumes/DIRECTORY/FILE    an image
 *
 * An image has a directory of its own, because a lease covers a directory. Others can take the
 * locks of a silent process. So locks only keep order. Safety comes from versions, of which each
 * can be created once, and from the mark of the writer (cluster-disk.ts).
 */
import { hash } from "node:crypto";
import { CfsError, lockEndMax, Serial } from "@cfs/core";
import type { InodeNumber, Logger, Random } from "@cfs/core";
import { isSealed } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { GuardedVfs, LockRange } from "@cfs/vfs";
import type { Backend, Claim, Disk } from "../backend.ts";
import { randomId } from "../random-id.ts";
import { identityOf } from "../volume-record.ts";
import type { VolumeRecord } from "../volume-record.ts";
import { ClusterDisk } from "./cluster-disk.ts";
import { LazyCopies } from "./lazy-copies.ts";
import { ReplayingDisk } from "./replaying-disk.ts";
import { directoryOf, gone, root, unless, VolumeFiles } from "./volume-files.ts";
import type { VolumeFile } from "./volume-files.ts";

export interface ClusterParts {
  readonly vfs: GuardedVfs;
  /** Drops the leases that have ended while the process was paused. */
  readonly checkLeases: () => void;
  readonly random: Random;
  readonly logger: Logger;
}

const recordPrefix = "trusted.cfs.record.";
const writerMark = "trusted.cfs.writer.";
const xattrCreate = 1;

export class ClusterBackend implements Backend {
  readonly location: string;
  readonly #parts: ClusterParts;
  readonly #vfs: GuardedVfs;
  readonly #files: VolumeFiles;
  readonly #copies: LazyCopies;
  readonly #locks: VolumeFile;
  /** All writer marks of this process begin with this. */
  readonly #ownMark: string;

  private constructor(parts: ClusterParts, location: string, files: VolumeFiles, locks: VolumeFile) {
    this.location = location;
    this.#parts = parts;
    this.#vfs = parts.vfs;
    this.#files = files;
    this.#copies = new LazyCopies(files, parts.logger);
    this.#locks = locks;
    this.#ownMark = writerMark + randomId(parts.random);
    parts.vfs.conflicts.isRepeated = (command, marks) => this.#isRepeated(command, marks);
  }

  /**
   * A snapshot changes the marks of an image, so late writes conflict with it. The disk makes them
   * again unless it is fenced. Other changes hold no data, and their callers check them.
   */
  #isRepeated({ type }: ClientCommand, marks: readonly string[]): boolean {
    return (type !== "write" && type !== "allocate") || marks.some((mark) => mark.startsWith(this.#ownMark));
  }

  static async open(parts: ClusterParts, location: string): Promise<ClusterBackend> {
    const files = await VolumeFiles.open(parts.vfs, parts.checkLeases);
    await files.makeDirectory("records");
    return new ClusterBackend(parts, location, files, await files.open("records/.locks", "create"));
  }

  names(): Promise<string[]> {
    return this.#files.list("records");
  }

  load(name: string): Promise<VolumeRecord | null> {
    return unless(gone, async () => {
      const ino = await this.#files.find(`records/${name}`);
      for (;;) {
        const version = Math.max(0, ...(await this.#versions(ino)));
        if (version === 0) return null;
        const bytes = await unless(["NO_DATA"], () => this.#vfs.getXattr(ino, recordPrefix + version));
        if (bytes !== null) return JSON.parse(Buffer.from(bytes).toString()) as VolumeRecord;
      }
    });
  }

  async save(record: VolumeRecord): Promise<void> {
    const { name, version } = record;
    const overtaken = new CfsError("AGAIN", `another command has changed volume ${name} meanwhile`, { details: { next: "try again" } });
    await using file = await this.#files.open(`records/${name}`, version === 1 ? "create" : "write");
    // An outage may have undone the removal of an old version. That error is not of this save.
    await unless(["IO"], () => this.#vfs.sync(file.handle, false));
    const old = await this.load(name);
    if ((old?.version ?? 0) !== version - 1 || identityOf(old ?? record) !== identityOf(record)) throw overtaken;
    const bytes = Buffer.from(JSON.stringify(record));
    if ((await unless(["EXISTS"], () => this.#vfs.setXattr(file.ino, recordPrefix + version, bytes, xattrCreate, false, root))) === null)
      throw overtaken;
    // The server can reject the new version, so the old one stays until the new one is durable.
    await this.#vfs.sync(file.handle, false);
    const others = (await this.#versions(file.ino)).filter((other) => other !== version);
    if (others.some((other) => other > version)) throw overtaken;
    await this.#files.removeXattrs(
      file.ino,
      others.map((other) => recordPrefix + other),
    );
  }

  erase(name: string): Promise<void> {
    return this.#files.remove([`records/${name}`]);
  }

  async exclusive<T>(names: readonly string[], work: () => Promise<T>): Promise<T> {
    const owner = randomId(this.#parts.random);
    try {
      for (const name of names.toSorted()) await this.#vfs.lock(this.#locks.handle, lockOf(`volume ${name}`, "write", owner), true);
      return await work();
    } finally {
      await this.#unlock(owner);
    }
  }

  async claim(key: string): Promise<Claim> {
    const lock = lockOf(key, "read", randomId(this.#parts.random));
    const calls = new Serial();
    let isReleased = false;
    const renew = (): Promise<void> => calls.run(() => (isReleased ? undefined : this.#vfs.lock(this.#locks.handle, lock, false)));
    await renew();
    return {
      renew,
      release: () => {
        isReleased = true;
        return calls.run(() => this.#unlock(lock.owner));
      },
    };
  }

  async isClaimed(key: string): Promise<boolean> {
    return (await this.#vfs.testLock(this.#locks.handle, lockOf(key, "write", randomId(this.#parts.random)))) !== null;
  }

  /** Files share extents only inside one shard. */
  async newImageId(source: string | null): Promise<string> {
    const name = randomId(this.#parts.random);
    await this.#files.makeDirectory(name, source === null ? undefined : await this.#files.find(source));
    return `${name}/image`;
  }

  async createImage(id: string, source: string | null): Promise<void> {
    await using file = await this.#files.open(id, "create");
    if (source !== null) await this.#copies.begin(source, id);
    await this.#vfs.sync(file.handle, false);
  }

  async mustBeChangeable(id: string): Promise<void> {
    const found = await unless(gone, async () => this.#vfs.getAttributes(await this.#files.find(id)));
    if (found === null || !isSealed(found.attributes)) return;
    throw new CfsError("NOT_PERMITTED", `/.volumes/${id} is locked by retention, a legal hold or chattr`, {
      details: { next: `see the lock: cfs admin retention show /.volumes/${id}` },
    });
  }

  separateCopies(id: string): Promise<void> {
    return this.#copies.separateCopies(id);
  }

  async removeImage(id: string): Promise<void> {
    await unless(gone, () => this.fence(id));
    await this.#copies.remove(id);
    await this.#files.removeIfEmpty(directoryOf(id));
  }

  async allocatedBytes(id: string): Promise<number> {
    return (await unless(gone, () => this.#copies.allocatedBytes(id))) ?? 0;
  }

  async open(id: string, isWriter: boolean, token: string = randomId(this.#parts.random), fencedToken?: string): Promise<Disk> {
    const mark = isWriter ? this.#ownMark + token : null;
    if (mark !== null) await this.#setWriter(id, mark, fencedToken);
    const file = await this.#files.open(id, isWriter ? "write" : "read");
    return new ReplayingDisk(new ClusterDisk({ files: this.#files, file, copies: this.#copies }, id, mark));
  }

  fence(id: string, token?: string): Promise<void> {
    return this.#setWriter(id, null, token);
  }

  async writerTokens(id: string): Promise<string[]> {
    return (await this.#files.xattrNames(await this.#files.find(id), writerMark)).map((mark) => mark.slice(this.#ownMark.length));
  }

  async close(): Promise<void> {
    await this.#copies.close();
    await this.#locks[Symbol.asyncDispose]();
  }

  async #setWriter(id: string, mark: string | null, fencedToken = ""): Promise<void> {
    await using file = await this.#files.open(id, "write");
    const fencedMarks = (await this.#files.xattrNames(file.ino, writerMark)).filter((old) => old.endsWith(fencedToken));
    await this.#files.removeXattrs(file.ino, fencedMarks);
    if (mark !== null) await this.#files.mark(file.ino, mark);
    await this.#vfs.sync(file.handle, false);
  }

  async #versions(ino: InodeNumber): Promise<number[]> {
    return (await this.#files.xattrNames(ino, recordPrefix)).map((name) => Number(name.slice(recordPrefix.length)));
  }

  async #unlock(owner: string): Promise<void> {
    await this.#vfs.unlock(this.#locks.handle, { kind: "range", type: "read", begin: 0n, end: lockEndMax, owner, pid: 0 });
  }
}

function lockOf(key: string, type: LockRange["type"], owner: string): LockRange {
  const byte = BigInt(hash("sha256", key, "buffer").readUIntBE(0, 6));
  return { kind: "range", type, begin: byte, end: byte, owner, pid: 0 };
}

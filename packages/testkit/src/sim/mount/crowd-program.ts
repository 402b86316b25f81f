/** One of many programs on a mount. It makes random calls on a few names in shared directories. */
import { CfsError } from "@cfs/core";
import type { ErrorCode, InodeNumber, Name } from "@cfs/core";
import type { NewNode, Vfs } from "@cfs/vfs";

import type { SimRandom } from "../engine/sim-random.ts";
import { SafetyViolation } from "../violation.ts";
import { superuser } from "./mount-user.ts";

export const plainFile: NewNode = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null };
const readWrite = 0o2;
const truncate = 0o1000;
const punchHole = 3;
const seekHole = 4;
const plain = { killSetId: false, fromPageCache: false } as const;
/** Another program was faster, or a copy has to go through the kernel. */
const lostRaces: readonly ErrorCode[] = ["NOT_FOUND", "EXISTS", "STALE_HANDLE", "NO_DATA", "NO_DEVICE", "NOT_EMPTY", "CROSS_DEVICE"];
const readingCalls = ["stat", "read", "fsync", "list"];

export class CrowdProgram {
  /** The call that has not returned yet. */
  call: string | null = null;
  readonly #vfs: Vfs;
  readonly #random: SimRandom;
  readonly #directories: readonly InodeNumber[];
  /** Then fsync may report a conflict, and another mount may have deleted an open file. */
  readonly #wasSuspended: () => boolean;

  readonly #calls: Readonly<Record<string, (vfs: Vfs) => unknown>> = {
    create: async (vfs) => {
      const { entry, file } = await vfs.create(...this.#place(), plainFile, readWrite, superuser);
      await vfs.release(file.handle);
      vfs.forget(entry.attributes.ino, 1);
    },
    mknod: async (vfs) => vfs.forget((await vfs.makeNode(...this.#place(), plainFile, superuser)).attributes.ino, 1),
    mkdir: async (vfs) =>
      vfs.forget((await vfs.makeNode(...this.#place("d"), { ...plainFile, kind: "directory" }, superuser)).attributes.ino, 1),
    rmdir: (vfs) => vfs.removeDirectory(...this.#place("d"), superuser),
    unlink: (vfs) => vfs.unlink(...this.#place(), superuser),
    rename: (vfs) => vfs.rename(...this.#place(), ...this.#place(), 0, superuser),
    move: (vfs) => vfs.rename(...this.#place("d"), ...this.#place("d"), 0, superuser),
    link: (vfs) => this.#found(async (ino) => vfs.forget((await vfs.link(ino, ...this.#place(), superuser)).attributes.ino, 1)),
    stat: (vfs) => this.#found((ino) => vfs.getAttributes(ino)),
    truncate: (vfs) => this.#found((ino) => vfs.setAttributes(ino, { sizeBytes: this.#bytes() }, superuser)),
    setxattr: (vfs) => this.#found((ino) => vfs.setXattr(ino, "user.a", new Uint8Array(this.#bytes()), 0, false, superuser)),
    getxattr: (vfs) => this.#found((ino) => vfs.getXattr(ino, "user.a")),
    read: (vfs) => this.#opened(async (handle) => (await vfs.read(handle, 0, 8192)).release()),
    append: (vfs) => this.#opened((handle) => vfs.write(handle, 0, new Uint8Array(this.#bytes()), { ...plain, appends: true })),
    replace: (vfs) => this.#opened((handle) => vfs.write(handle, 0, new Uint8Array(this.#bytes()), plain), truncate),
    fsync: (vfs) => this.#opened((handle) => vfs.sync(handle, false)),
    fallocate: (vfs) => this.#opened((handle) => vfs.allocate(handle, this.#random.pick([0, punchHole]), 0, this.#bytes(), superuser)),
    lseek: (vfs) => this.#opened((handle) => vfs.seek(handle, 0, seekHole)),
    copy: (vfs) => this.#opened((source) => this.#opened((target) => vfs.copyRange(source, 0, target, 8192, this.#bytes(), superuser))),
    list: async (vfs) => {
      const { handle } = await vfs.openDirectory(this.#random.pick(this.#directories), 0, superuser);
      await vfs.readDirectory(handle, 0, this.#random.chance(0.5), () => true);
      vfs.releaseDirectory(handle);
    },
  };

  constructor(vfs: Vfs, random: SimRandom, directories: readonly InodeNumber[], wasSuspended: () => boolean) {
    this.#wasSuspended = wasSuspended;
    this.#vfs = vfs;
    this.#random = random;
    this.#directories = directories;
  }

  /** Makes one call. Throws errors that no other program explains. `readRate` is 0 to 1. */
  async step(readRate: number): Promise<void> {
    const name = this.#random.pick(this.#random.chance(readRate) ? readingCalls : Object.keys(this.#calls));
    this.call = name;
    try {
      await this.#calls[name]?.(this.#vfs);
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
      if (!lostRaces.includes(reason.code) && !(reason.code === "IO" && this.#wasSuspended())) throw reason;
    }
    this.call = null;
  }

  #bytes(): number {
    return this.#random.pick([16, 16, 700, 5_000]);
  }

  #place(prefix = "f"): [InodeNumber, Name] {
    return [this.#random.pick(this.#directories), `${prefix}${this.#random.below(3)}` as Name];
  }

  async #found(work: (ino: InodeNumber) => unknown): Promise<void> {
    const { ino } = (await this.#vfs.lookup(...this.#place(), superuser)).attributes;
    try {
      await work(ino);
    } finally {
      this.#vfs.forget(ino, 1);
    }
  }

  async #mustLive(ino: InodeNumber): Promise<void> {
    try {
      await this.#vfs.getAttributes(ino);
    } catch (reason) {
      if (this.#wasSuspended()) throw reason;
      throw new SafetyViolation("no errors", `an open file has gone: ${CfsError.from(reason).message}`);
    }
  }

  #opened(work: (handle: number) => unknown, flags = 0): Promise<void> {
    return this.#found(async (ino) => {
      const { handle } = await this.#vfs.open(ino, readWrite | flags, superuser);
      try {
        await work(handle);
        await this.#mustLive(ino);
      } finally {
        await this.#vfs.release(handle);
      }
    });
  }
}

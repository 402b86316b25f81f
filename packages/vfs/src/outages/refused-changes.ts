/**
 * Saves the data of refused changes below lost+found, with the vfs of a new session
 * (docs/internals/outages.md).
 *
 * Invariants: it changes nothing outside of lost+found, because an eviction has promised others
 * that the mount is gone. When it fails, it removes what it has made, so attempts do not pile up.
 */
import { mayActAs, unless } from "@cfs/core";
import type { IdRange, InodeNumber, Name } from "@cfs/core";
import { setGid, setUid } from "@cfs/namespace";
import type { Allocate, CopyRange } from "@cfs/namespace";
import type { Conflicts } from "../conflicts/conflicts.ts";
import type { LostFound } from "../conflicts/lost-found.ts";
import { openNoAtime, openReadWrite } from "../hand-over/handles.ts";
import type { SeenInode } from "../ports/basis.ts";
import type { Finding, Place } from "../ports/finding.ts";
import type { RefusedChange } from "../ports/remote.ts";
import type { Caller, Vfs } from "../ports/vfs.ts";
import { attributesOf, hasSeenContent, isSeen } from "./kept-evidence.ts";
import { RefusedFiles, targetOf } from "./refused-files.ts";
import type { RefusedFile } from "./refused-files.ts";

type SavingVfs = Vfs & { readonly conflicts: Conflicts; readonly lostFound: LostFound };

interface Copy {
  readonly ino: InodeNumber;
  readonly parent: InodeNumber;
  readonly name: Name;
  readonly file: RefusedFile;
  readonly owner: Caller;
  /** Null unless it is a regular file. */
  readonly handle: number | null;
  /** It has all bytes of the file, and not only those of the changes. */
  isWhole: boolean;
}

/** FALLOC_FL_PUNCH_HOLE with FALLOC_FL_KEEP_SIZE. */
const punchHole = 3;

/**
 * Resolves when the data is durable, and has reported each place as a conflict. `ids`: the users
 * and groups that the mount could act as.
 */
export async function saveRefused(vfs: SavingVfs, ids: IdRange | null, changes: readonly RefusedChange[], reason: string): Promise<void> {
  const copies = new Copies(vfs, ids, changes, reason);
  try {
    await copies.make();
    await vfs.syncAll();
  } catch (failure) {
    // The first error is the one that counts.
    await Promise.allSettled([copies.remove()]);
    throw failure;
  }
  for (const finding of copies.findings) {
    await vfs.conflicts.locate(finding.place);
    vfs.conflicts.report(finding);
  }
}

class Copies {
  readonly findings: Finding[] = [];
  readonly #vfs: SavingVfs;
  readonly #ids: IdRange | null;
  readonly #changes: readonly RefusedChange[];
  readonly #reason: string;
  readonly #plan: RefusedFiles;
  /** Those that have no copy yet. */
  readonly #waiting: Map<InodeNumber, RefusedFile>;
  /** By the inode that the changes name. A directory comes before its entries. */
  readonly #copies: Map<InodeNumber, Copy> = new Map();

  constructor(vfs: SavingVfs, ids: IdRange | null, changes: readonly RefusedChange[], reason: string) {
    [this.#vfs, this.#ids, this.#changes, this.#reason] = [vfs, ids, changes, reason];
    this.#plan = new RefusedFiles(changes);
    this.#waiting = new Map(this.#plan.list.map((file) => [file.ino, file]));
  }

  async make(): Promise<void> {
    for (const file of this.#waiting.values()) await this.#create(file);
    for (const copy of this.#copies.values()) if (!copy.isWhole) await this.#fillFromOriginal(copy);
    for (const change of this.#changes) await this.#apply(change);
    for (const { ino, file, owner, handle } of this.#copies.values()) {
      await this.#vfs.setAttributes(ino, { mtime: file.mtime }, owner);
      if (handle !== null) await this.#vfs.release(handle);
    }
  }

  async remove(): Promise<void> {
    const vfs = this.#vfs;
    for (const { ino, parent, name, file, owner, handle } of [...this.#copies.values()].toReversed()) {
      if (handle !== null) await vfs.release(handle);
      await (file.made?.kind === "directory" ? vfs.removeDirectory(parent, name, owner) : vfs.unlink(parent, name, owner));
      vfs.forget(ino, 1);
    }
    await vfs.lostFound.removeDirectories();
  }

  async #create(file: RefusedFile): Promise<void> {
    const vfs = this.#vfs;
    this.#waiting.delete(file.ino);
    const place: Place = file.names[0] ?? (await vfs.conflicts.find(file.ino));
    const above = this.#waiting.get(place.parent as InodeNumber);
    if (above !== undefined) await this.#create(above);
    const directory = this.#copies.get(place.parent as InodeNumber);
    const isInside = directory?.file.made?.kind === "directory";
    const shelter = isInside ? null : await vfs.lostFound.find(place.name, file.user);
    const { parent, name } = shelter ?? { parent: (directory as Copy).ino, name: place.name };
    const mayOwn = this.#ids === null || (mayActAs(this.#ids, file.uid) && mayActAs(this.#ids, file.gid));
    const owner = { ...(mayOwn ? { uid: file.uid, gid: file.gid } : file.user), pid: 0, groups: null };
    const { kind = "file", target = null } = file.made ?? {};
    // Only files of one shard share data.
    const beside = kind === "file" && (file.made === null || this.#plan.copied.has(file.ino)) && { beside: file.ino };
    // Other users may have written the bytes.
    const node = { kind, target, mode: file.mode & ~(setUid | setGid), umask: 0, rdev: 0, ...beside };
    const { ino } = (await vfs.makeNode(parent, name, node, owner)).attributes;
    const handle = kind === "file" ? (await vfs.open(ino, openReadWrite, owner)).handle : null;
    this.#copies.set(file.ino, { ino, parent, name, file, owner, handle, isWhole: file.made !== null });
    if (shelter !== null) this.findings.push({ ino: 0, place, reason: this.#reason, keptAt: shelter.path });
  }

  /**
   * The servers often have the first part of a file. The changes on top of it give the whole file,
   * if nobody else has touched it. A mere writer may lack the right to read it.
   */
  async #fillFromOriginal(copy: Copy): Promise<void> {
    const { ino, user, uid } = copy.file;
    if (user.uid !== 0 && user.uid !== uid) return;
    const seen = this.#changes.flatMap(({ command, basis }) => (targetOf(command) === ino ? (basis?.inodes ?? []) : []));
    const present = await attributesOf(this.#vfs, ino);
    if (present === null || !seen.some((one) => isSeen(present, one))) return;
    copy.isWhole = await this.#share(ino, { sourceOffsetBytes: 0, targetOffsetBytes: 0, lengthBytes: present.sizeBytes }, copy);
  }

  /** False where the data cannot be shared, or would exceed a quota. */
  async #share(source: InodeNumber, range: SharedRange, { handle, owner }: Copy): Promise<boolean> {
    const vfs = this.#vfs;
    const shared = await unless(["CROSS_DEVICE", "QUOTA", "ACCESS_DENIED", "STALE_HANDLE", "IS_DIRECTORY"], async () => {
      const from = await vfs.open(source, openNoAtime, owner);
      try {
        return await vfs.copyRange(from.handle, range.sourceOffsetBytes, handle ?? 0, range.targetOffsetBytes, range.lengthBytes, owner);
      } finally {
        await vfs.release(from.handle);
      }
    });
    return shared !== null;
  }

  async #apply({ command, basis, payload }: RefusedChange): Promise<void> {
    const [vfs, copy] = [this.#vfs, this.#copies.get(targetOf(command) as InodeNumber)];
    if (copy === undefined) return;
    const { ino, handle, owner } = copy;
    if (command.type === "setXattr" && command.value !== null && command.name.startsWith("user."))
      return vfs.setXattr(ino, command.name, command.value, 0, false, owner);
    if (handle === null) return;
    if (command.type === "write") {
      const data = command.source.kind === "inline" ? command.source.bytes : Buffer.concat(payload);
      const options = { killSetId: false, fromPageCache: false };
      for (let at = 0; at < data.length;) at += await vfs.write(handle, command.offsetBytes + at, data.subarray(at), options);
    } else if (command.type === "setAttributes" && command.sizeBytes !== null)
      await vfs.setAttributes(ino, { sizeBytes: command.sizeBytes }, owner);
    else if (command.type === "allocate") await this.#allocate(command, copy);
    else if (command.type === "copyRange") await this.#copyRange(command, basis?.inodes ?? [], copy);
  }

  /** Nobody will write into the copy, so it reserves no space. */
  async #allocate({ action, keepSize, offsetBytes, lengthBytes }: Allocate, { ino, handle, owner }: Copy): Promise<void> {
    const [vfs, sizeBytes] = [this.#vfs, offsetBytes + lengthBytes];
    if (action !== "reserve") await vfs.allocate(handle ?? 0, punchHole, offsetBytes, lengthBytes, owner);
    if (!keepSize && (await vfs.getAttributes(ino)).attributes.sizeBytes < sizeBytes) await vfs.setAttributes(ino, { sizeBytes }, owner);
  }

  /** The command has no bytes of its own, so only its source can give them. */
  async #copyRange(command: CopyRange, seen: readonly SeenInode[], copy: Copy): Promise<void> {
    const { source, cut } = command;
    const [own, present] = [this.#copies.get(source), await attributesOf(this.#vfs, source)];
    const isUnchanged = present !== null && seen.some((one) => hasSeenContent(present, one));
    const from = cut !== undefined ? null : isUnchanged ? source : own?.isWhole === true ? own.ino : null;
    if (from !== null && (await this.#share(from, command, copy))) return;
    const place = copy.file.names[0] ?? (await this.#vfs.conflicts.find(command.target));
    const what = cut === undefined ? "has changed" : "lies in a snapshot";
    this.findings.push({ ino: 0, place, reason: `a copy into it is missing, because its source ${what}`, keptAt: null });
  }
}

type SharedRange = Pick<CopyRange, "sourceOffsetBytes" | "targetOffsetBytes" | "lengthBytes">;

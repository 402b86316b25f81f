/**
 * Copies the live tree or a snapshot to the target of a salvage.
 *
 * Invariant: only a file with all its bytes gets its own path. The rest of any other one lies below
 * `cfs-salvage/incomplete`. A file that may get further names stays in `work/` until the end, so
 * hard links need no table in memory.
 */
import { createHash } from "node:crypto";
import { lstatSync, rmSync } from "node:fs";
import { errnoName, slicesOf } from "@cfs/core";
import { encodeInode, hasOrigin, hasWriteBack, isBacked, isFromBucket, isOriginTop, isOwnXattr, live } from "@cfs/namespace";
import type { FileKind, Inode } from "@cfs/namespace";
import { FileBatch } from "@cfs/native/files";
import type { Job } from "@cfs/tier/recovery";
import { Gaps } from "../remains/finding.ts";
import { unlessDamaged } from "../remains/past-damage.ts";
import { shownPath } from "../remains/tree-remains.ts";
import type { BrokenName, TreeRemains, TreeVisitor } from "../remains/tree-remains.ts";
import type { Source } from "./source.ts";
import { aside, directoryMode, workFolder } from "./target.ts";
import type { Target } from "./target.ts";

export interface CopyParts {
  readonly source: Source;
  readonly target: Target;
  readonly job: Job;
  /** Names of whole files, and the bytes that were written for them. */
  readonly whole: { fileCount: number; dataBytes: number };
}

/** Source: inode(7). */
const typeBits: Readonly<Record<FileKind, number>> = {
  fifo: 0o010_000,
  character: 0o020_000,
  directory: 0o040_000,
  block: 0o060_000,
  file: 0o100_000,
  symlink: 0o120_000,
  socket: 0o140_000,
};
const typeMask = 0o170_000;
const readsAtOnce = 16;

export class TreeCopy implements TreeVisitor {
  readonly #parts: CopyParts;
  readonly #tree: TreeRemains;

  constructor(parts: CopyParts, tree: TreeRemains) {
    this.#parts = parts;
    this.#tree = tree;
  }

  lost(path: string, reason: string, name?: BrokenName): void {
    if (name !== undefined && this.#tree.cut === live && this.#tree.isInBucket(name.parent)) return;
    this.#parts.target.report({ kind: "lost", path: shownPath(path), reason });
  }

  async enter(inode: Inode, path: string): Promise<boolean> {
    const { target, job } = this.#parts;
    job.signal.throwIfAborted();
    if (path === "" || this.#isLeftToBucket(inode)) return true;
    if (isOriginTop(inode)) {
      const ofReader = this.#tree.cut === live ? "nothing" : "only what was fetched whole, and has changed since";
      const copied = hasWriteBack(inode) ? "only those that the drives had whole" : ofReader;
      target.report({ kind: "note", path: shownPath(path), reason: `it shows a bucket, which has its files; the copy has ${copied}` });
    }
    // Snapshots, the trash and nameless files have their tops at this depth.
    if (path.startsWith(`/${aside}/`) && path.split("/", 5).length === 4) await target.makeParents(path.slice(1));
    if (await this.#keepEarlier(inode, path)) return true;
    const refusal =
      inode.kind === "directory"
        ? await target.run((batch) => batch.make(target.root, path.slice(1), directoryMode))
        : await this.#copy(inode, path);
    // The top of a new disk has this directory already.
    if (refusal === null || (refusal === "EEXIST" && path === "/lost+found" && inode.kind === "directory")) return true;
    this.lost(path, `the target refuses it (${refusal})`);
    return inode.kind !== "file" && inode.kind !== "directory";
  }

  async leave(inode: Inode, path: string): Promise<void> {
    if (!this.#isLeftToBucket(inode)) await this.#setAttributes(inode, path.slice(1) || ".", path);
  }

  /** A snapshot can have the only copy of a replaced object, and write-back that of a new one. */
  #isLeftToBucket(inode: Inode): boolean {
    if (!isFromBucket(inode) || !isBacked(inode)) return false;
    if (this.#tree.cut === live && !hasWriteBack(inode)) return true;
    return inode.kind === "file" && (inode.allocatedBytes < inode.sizeBytes || this.#tree.isInBucket(inode.ino));
  }

  /** Takes over what an earlier run has copied, and reads none of its data. */
  async #keepEarlier(inode: Inode, path: string): Promise<boolean> {
    const { target, whole, job } = this.#parts;
    const place = path.slice(1);
    const found = await target.earlier(place);
    if (found === null || (found.mode & typeMask) !== typeBits[inode.kind]) return false;
    if (inode.kind === "file" && found.size !== inode.sizeBytes) return false;
    if (inode.kind === "directory") {
      // Its final mode may shut out the user of this command.
      const owned = { ...inode, uid: process.geteuid?.() ?? 0, gid: process.getegid?.() ?? 0 };
      await target.run((batch) => batch.setAttributes(target.root, place, 0o700, owned));
      return true;
    }
    whole.fileCount++;
    if (inode.nlink > 1 || this.#tree.cut !== live) {
      const done = await this.#draftOf(inode);
      if (lstatSync(`${target.path}/${done}`, { throwIfNoEntry: false }) !== undefined) return true;
      await target.run((batch) => batch.link(target.root, place, done));
    }
    let dataBytes = inode.inlineBytes;
    for await (const pieces of this.#tree.regionsOf(inode)) for (const { lengthBytes } of pieces) dataBytes += lengthBytes;
    whole.dataBytes += dataBytes;
    job.progress.doneBytes += dataBytes;
    // The new report must name those that the target refuses.
    await this.#setAttributes(inode, place, path);
    return true;
  }

  /** Snapshots share the copy of a file that has not changed between them. */
  async #draftOf(inode: Inode): Promise<string> {
    if (this.#tree.cut === live) return `${workFolder}/${inode.ino}`;
    const view = this.#tree.stateOf(inode.ino).at(this.#tree.cut);
    const hash = createHash("sha256")
      .update(encodeInode({ ...inode, atimeSec: 0, atimeNsec: 0 }))
      .update(view.inline(inode) ?? "");
    for await (const pieces of this.#tree.regionsOf(inode)) hash.update(JSON.stringify(pieces));
    return `${workFolder}/${hash.digest("hex")}`;
  }

  async #copy(inode: Inode, path: string): Promise<string | null> {
    const { target, whole } = this.#parts;
    const isKept = inode.nlink > 1 || this.#tree.cut !== live;
    const done = await this.#draftOf(inode);
    if (!isKept || lstatSync(`${target.path}/${done}`, { throwIfNoEntry: false }) === undefined) {
      const draft = isKept ? `${done}.part` : done;
      // An earlier name of the inode may have left a draft.
      rmSync(`${target.path}/${draft}`, { force: true });
      const refusal = await target.run((batch) => batch.make(target.root, draft, typeBits[inode.kind] | 0o600, inode.rdev, inode.target));
      if (refusal !== null) return refusal;
      if (inode.kind === "file" && !(await this.#fill(inode, draft, path))) return null;
      await this.#setAttributes(inode, draft, path);
      if (isKept) await target.place(draft, done, false);
    }
    const refusal = await target.place(done, path.slice(1), isKept);
    if (refusal === null) whole.fileCount++;
    return refusal;
  }

  /** False if the file is incomplete. Then it is reported and put aside. */
  async #fill(inode: Inode, draft: string, path: string): Promise<boolean> {
    const { source, target, job, whole } = this.#parts;
    const { ino, sizeBytes } = inode;
    const [file, gaps, reasons] = [`${target.root}/${draft}`, new Gaps(), new Set<string>()];
    let foundBytes = 0;
    const write = async (fill: (batch: FileBatch) => unknown): Promise<void> => {
      const refusal = await target.run(fill);
      if (refusal !== null) reasons.add(`the target refuses its data (${refusal})`);
    };
    const inline = this.#tree.stateOf(ino).at(this.#tree.cut).inline(inode);
    await write((batch) => [batch.resize(file, sizeBytes), inline && batch.write(file, 0, inline)]);
    foundBytes += inode.inlineBytes;
    job.progress.doneBytes += inode.inlineBytes;
    const onDamaged = (beginBytes: number, endBytes: number): void => {
      gaps.add(beginBytes, endBytes);
      reasons.add("a part of its records is damaged");
    };
    for await (const region of this.#tree.regionsOf(inode, onDamaged)) {
      for (const pieces of slicesOf(region, readsAtOnce)) {
        job.signal.throwIfAborted();
        const results = await Promise.all(pieces.map(async (piece) => ({ ...piece, ...(await source.read(ino, piece)) })));
        await write((batch) => {
          for (const { offsetBytes, lengthBytes, found, reason } of results) {
            const missingBefore = gaps.missingBytes;
            let endBytes = offsetBytes;
            for (const { atBytes, bytes } of found) {
              gaps.add(endBytes, offsetBytes + atBytes);
              batch.write(file, offsetBytes + atBytes, bytes);
              endBytes = offsetBytes + atBytes + bytes.length;
              foundBytes += bytes.length;
            }
            gaps.add(endBytes, offsetBytes + lengthBytes);
            if (gaps.missingBytes > missingBefore) reasons.add(reason);
            job.progress.doneBytes += lengthBytes;
          }
        });
      }
    }
    if (this.#tree.cut === live && source.outdated.has(ino)) reasons.add("it lacks later changes, because the journal has a gap");
    if (isBacked(inode) && foundBytes < sizeBytes) reasons.add("only the bucket of its origin may have the rest");
    if (reasons.size === 0) {
      whole.dataBytes += foundBytes;
      return true;
    }
    const saved = foundBytes === 0 ? {} : await this.#putAside(draft, path);
    const { missingBytes, missingRanges } = gaps;
    target.report({
      kind: "incomplete",
      path: shownPath(path),
      reason: [...reasons].join("; "),
      sizeBytes,
      missingBytes,
      missingRanges,
      ...saved,
    });
    return false;
  }

  async #putAside(draft: string, path: string): Promise<{ readonly savedAs?: string }> {
    const { target } = this.#parts;
    const place = `${aside}/incomplete${path}`;
    await target.makeParents(place);
    return (await target.place(draft, place, false)) === null ? { savedAs: shownPath(place) } : {};
  }

  async #setAttributes(inode: Inode, place: string, path: string): Promise<void> {
    const { target } = this.#parts;
    const [view, batch] = [this.#tree.stateOf(inode.ino).at(this.#tree.cut), new FileBatch()];
    const [uid = 0, gid = 0] = [process.geteuid?.(), process.getegid?.()];
    // Without its owner, a set-id program would run as the user of this command.
    const [owned, mode] = uid === 0 ? [inode, inode.mode] : [{ ...inode, uid, gid }, inode.mode & 0o1777];
    // A new owner clears capabilities, and the final mode may forbid attributes.
    batch.setAttributes(target.root, place, 0o700, owned);
    const names: string[] = [];
    // No file system takes the marks of an origin.
    for (const name of inode.xattrNames.filter((one) => !hasOrigin(inode) || !isOwnXattr(one))) {
      const found = await unlessDamaged(() => ({ value: view.xattr(inode.ino, name) }));
      if (found === null) target.report({ kind: "attributes", path: shownPath(path), reason: `the record of ${name} is damaged` });
      else batch.setXattr(target.root, place, Buffer.from(name).toString("latin1"), found.value);
      if (found !== null) names.push(name);
    }
    batch.setAttributes(target.root, place, mode, owned);
    names.push("owner, mode or times");
    const refused = [...(await batch.run())].slice(1).flatMap((result, at) => (result < 0 ? `${names[at]} (${errnoName(-result)})` : []));
    if (refused.length > 0)
      target.report({ kind: "attributes", path: shownPath(path), reason: `the target refuses ${refused.join(", ")}` });
  }
}

/**
 * Adopts the files that are on the drives and not in the pool. They stay where they are.
 *
 * Invariant: an import writes no byte of these files, and a file appears in the tree only when the
 * parity covers all of it. So an import can be killed and repeated.
 */
import type { BigIntStats } from "node:fs";
import { readlink } from "node:fs/promises";
import { CfsError, inParallel, type Name, shellWord } from "@cfs/core";
import { typeBitsByKind } from "@cfs/fuse";
import { blankInode, fileKinds, type FileKind } from "@cfs/namespace";
import { FileBatch } from "@cfs/native/files";
import type { Body } from "../catalog/body.ts";
import type { Item, Link } from "../catalog/tree.ts";
import type { Drive } from "../drives/drive.ts";
import { isAclAlias } from "../drives/mirror.ts";
import { bytePath, pathBelow, shownPath } from "../paths.ts";
import type { Pool } from "../pool.ts";
import { mustSucceed, refusal } from "../refusal.ts";
import { NameCheck, statusOf } from "./check-names.ts";
import type { Job } from "./job.ts";
import { finishLiveraid, isLiveraidContent, type LiveraidContent, readLiveraidContent } from "./liveraid.ts";

const groupFiles = 2048;
const groupBytes = 256 << 20;

interface Found {
  readonly status: BigIntStats;
  readonly target: Uint8Array | null;
  readonly xattrs: Map<string, Uint8Array>;
}

function secondsOf(ns: bigint): [sec: number, nsec: number] {
  const nsec = ((ns % 1_000_000_000n) + 1_000_000_000n) % 1_000_000_000n;
  return [Number((ns - nsec) / 1_000_000_000n), Number(nsec)];
}

class Import {
  readonly #pool: Pool;
  readonly #drive: Drive;
  readonly #job: Job;
  readonly #liveraid: LiveraidContent | null;
  /** The directories that this import has added, by the path that they had on the drive. */
  readonly #directories = new Map<string, Item>();
  /** Files that wait for the commit of their parity. */
  readonly #ready: (Found & { readonly body: Body; readonly paths: readonly string[] })[] = [];
  #readyBytes = 0;

  constructor(pool: Pool, drive: Drive, job: Job, liveraid: LiveraidContent | null) {
    this.#liveraid = liveraid;
    this.#pool = pool;
    this.#drive = drive;
    this.#job = job;
  }

  async run({ foreign, links }: NameCheck): Promise<void> {
    for (const { path, isDirectory } of foreign) if (isDirectory) await this.#attempt(path, () => this.#addDirectory(path));
    try {
      for (const [ino, names] of Map.groupBy(
        foreign.filter(({ isDirectory }) => !isDirectory),
        (entry) => entry.ino,
      )) {
        const paths = names.map(({ path }) => path);
        await this.#attempt(paths[0] as string, () => this.#cover(ino, paths));
        if (this.#ready.length >= groupFiles || this.#readyBytes >= groupBytes) await this.#publish();
      }
    } finally {
      await this.#publish();
    }
    for (const { path, ino, body } of links) await this.#attempt(path, () => this.#addLink(path, ino, body));
  }

  async #addLink(path: string, ino: bigint, body: Body): Promise<void> {
    const [{ commits }, { tree }] = [this.#pool, this.#pool.catalog];
    if (this.#drive.names.resultCount > 0) await commits.commit();
    await commits.exclusive(async () => {
      const link = this.#linkOf(path);
      if (link === null || (await statusOf(this.#drive, tree.pathOf(link)))?.ino !== ino) return;
      // With pending changes the drive is behind the tree.
      if (this.#drive.names.resultCount > 0) throw new CfsError("AGAIN", "the drive changed during the import; import again");
      const item = tree.find(body.ino);
      if (item === undefined || item.inode.nlink === 0 || tree.at(tree.pathOf(link)) === item) return;
      this.#name(item, link);
      tree.changed.add(item);
      this.#pool.onImported(item.inode.ino);
      this.#job.files++;
    });
  }

  async #attempt(path: string, work: () => Promise<void>): Promise<void> {
    this.#job.advance();
    await this.#pool.commits.whenNotFull();
    try {
      await work();
    } catch (reason) {
      if (!(reason instanceof CfsError) || reason.code === "INTERRUPTED" || reason.code === "NO_SPACE") throw reason;
      this.#job.report(shownPath(`/${path}`), this.#drive.record.name, reason.text, false);
    }
  }

  /** Where something that was found at a path is now. Its directory may have been renamed. */
  #linkOf(path: string): Link | null {
    const at = path.lastIndexOf("/");
    const directory = path.slice(0, Math.max(0, at));
    const parent = this.#directories.get(directory) ?? this.#pool.catalog.tree.at(directory);
    return parent?.body === null && parent.inode.nlink > 0 ? { parent: parent.inode.ino, name: path.slice(at + 1) as Name } : null;
  }

  async #examine(path: string): Promise<Found | null> {
    const [{ root }, status] = [this.#drive, await statusOf(this.#drive, path)];
    if (status === null) return null;
    const buffer = this.#pool.buffers.take(65_536);
    const read = async (name: string): Promise<Buffer> => {
      const batch = new FileBatch();
      batch.getXattr(root, path, name, buffer);
      return Buffer.from(buffer.subarray(0, Math.max(0, (await batch.run())[0] as number)));
    };
    const xattrs = new Map<string, Uint8Array>();
    for (const name of (await read("")).toString("latin1").split("\0").slice(0, -1))
      if (!isAclAlias(name)) xattrs.set(name, Uint8Array.from(await read(name)));
    this.#pool.buffers.give(buffer);
    return { status, xattrs, target: status.isSymbolicLink() ? await readlink(pathBelow(root, path), "buffer") : null };
  }

  async #addDirectory(path: string): Promise<void> {
    const { catalog, mirror, commits } = this.#pool;
    const before = this.#linkOf(path);
    const found = before && (await this.#examine(catalog.tree.pathOf(before)));
    const link = this.#linkOf(path);
    if (link === null || found?.status.isDirectory() !== true) return;
    const known = catalog.tree.item(link.parent).children?.get(link.name);
    const item = known?.body === null ? known : this.#newItem(found);
    const recorded = this.#liveraid?.directories.get(path);
    if (item !== known) Object.assign(item.inode, recorded);
    const isRenamed = item !== known && this.#name(item, link);
    const { mode, uid, gid } = item.inode;
    const differs = mode !== Number(found.status.mode & 0o7777n) || uid !== Number(found.status.uid) || gid !== Number(found.status.gid);
    if (differs && recorded === undefined)
      this.#job.report(
        shownPath(`/${path}`),
        this.#drive.record.name,
        `it has mode ${mode.toString(8)} and owner ${uid}:${gid} now, as on another drive`,
        true,
      );
    this.#directories.set(path, item);
    mirror.spread(item, this.#drive);
    if (isRenamed) await commits.commit();
  }

  async #cover(ino: bigint, paths: readonly string[]): Promise<void> {
    const { catalog, commits } = this.#pool;
    const link = this.#linkOf(paths[0] as string);
    if (link === null) return;
    const body = catalog.newBody(this.#drive.record.index);
    body.ownsNames = false;
    try {
      const batch = new FileBatch();
      batch.make(this.#drive.root, body.directory, 0o40700);
      batch.link(this.#drive.root, catalog.tree.pathOf(link), body.path);
      const results = (await batch.run()).subarray(1);
      if (results[0] !== -2) mustSucceed(results, "it cannot get a hard link");
      const found = await this.#examine(body.path);
      if (found?.status.ino !== ino || (await this.#isOwned(link, found))) return commits.discard(body);
      if (found.status.isFile()) await this.#readBlocks(body, Number(found.status.size));
      this.#ready.push({ ...found, body, paths });
      this.#readyBytes += body.usedBytes;
    } catch (reason) {
      commits.discard(body);
      throw reason;
    }
  }

  /** A new file of the pool may have taken the path and the inode number of a deleted one. */
  async #isOwned({ parent, name }: Link, { status }: Found): Promise<boolean> {
    const body = status.nlink > 2n ? this.#pool.catalog.tree.find(parent)?.children?.get(name)?.body : null;
    return body?.column === this.#drive.record.index && (await statusOf(this.#drive, body.path))?.ino === status.ino;
  }

  async #readBlocks(body: Body, sizeBytes: number): Promise<void> {
    const {
      commits,
      files,
      buffers,
      space,
      config: { blockBytes },
    } = this.#pool;
    space.mustFit(sizeBytes);
    body.sizeBytes = sizeBytes;
    commits.changed(0, body);
    const [path, bytes] = [this.#drive.pathOf(body), buffers.take(blockBytes)];
    for (let offsetBytes = 0; offsetBytes < sizeBytes;) {
      const [batch, block] = [new FileBatch(), bytes.subarray(0, Math.min(blockBytes, sizeBytes - offsetBytes))];
      batch.seekData(path, offsetBytes);
      batch.read(path, offsetBytes, block);
      const results = await batch.run();
      mustSucceed(results.subarray(1), "it cannot be read");
      const holeBytes = (results[0] === -6 ? sizeBytes : Math.floor((results[0] as number) / blockBytes) * blockBytes) - offsetBytes;
      if (holeBytes <= 0) {
        if (!(await files.bodies.whenSettled(() => space.parityBytesFor(this.#drive) >= block.length || undefined)))
          throw refusal(
            "NO_SPACE",
            `the parity drives are too small for the files of ${this.#drive.record.name}`,
            "use the largest drives for parity: cfs pool replace parity1 PATH",
          );
        while (commits.isFull) await commits.whenNotFull();
        files.writer.write(body, offsetBytes, block, null);
      }
      offsetBytes += Math.max(holeBytes, block.length);
      this.#job.advance(Math.max(holeBytes, block.length));
    }
    buffers.give(bytes);
  }

  async #publish(): Promise<void> {
    const { commits } = this.#pool;
    await commits.commit();
    this.#readyBytes = 0;
    await inParallel(this.#ready.splice(0), 8, async ({ body, paths, ...found }) => {
      const now = await statusOf(this.#drive, body.path);
      const links = paths.flatMap((path) => this.#linkOf(path) ?? []);
      if (now?.mtimeNs !== found.status.mtimeNs || now.size !== found.status.size || links.length < paths.length) {
        this.#job.report(shownPath(`/${paths[0]}`), this.#drive.record.name, "it changed during the import; import again", false);
        return commits.discard(body);
      }
      const item = this.#newItem(found);
      [item.body, body.ino, body.ownsNames] = [body, item.inode.ino, true];
      this.#pool.catalog.changedBodies.add(body);
      for (const link of links) this.#name(item, link);
      this.#job.files++;
    });
    await commits.commit();
  }

  #newItem({ status, target, xattrs }: Found): Item {
    const { catalog } = this.#pool;
    const kind = fileKinds.find((one) => typeBitsByKind[one] === Number(status.mode & 0o170000n)) as FileKind;
    const inode = blankInode(catalog.newInodeNumber(), kind, Number(status.rdev), target);
    [inode.mode, inode.uid, inode.gid] = [Number(status.mode & 0o7777n), Number(status.uid), Number(status.gid)];
    if (kind !== "directory") inode.sizeBytes = Number(status.size);
    [inode.atimeSec, inode.atimeNsec] = secondsOf(status.atimeNs);
    [inode.mtimeSec, inode.mtimeNsec] = secondsOf(status.mtimeNs);
    [inode.ctimeSec, inode.ctimeNsec] = secondsOf(status.ctimeNs);
    [inode.birthSec, inode.birthNsec] = secondsOf(status.birthtimeNs);
    const item = catalog.tree.addInode(inode);
    if (xattrs.size > 0) [item.xattrs, inode.xattrNames] = [xattrs, [...xattrs.keys()].sort()];
    return item;
  }

  /**
   * If the name is taken, the name of the drive is appended, also on the drive. Then it returns
   * true.
   */
  #name(item: Item, link: Link): boolean {
    const [{ tree }, { names, root, record }] = [this.#pool.catalog, this.#drive];
    const parent = tree.item(link.parent);
    let { name } = link;
    for (let count = 1; parent.children?.has(name) === true; count++)
      name = `${link.name.slice(0, 180)}.${bytePath(record.name)}${count > 1 ? `.${count}` : ""}` as Name;
    tree.setDirent(link.parent, name, item.inode);
    parent.inode.entryCount++;
    item.inode.nlink++;
    if (item.body === null) [item.inode.parent, item.inode.nlink, parent.inode.nlink] = [link.parent, 2, parent.inode.nlink + 1];
    if (item.body === null) this.#pool.onImported(link.parent);
    this.#pool.commits.changed(1024);
    this.#pool.redo.skip();
    if (name === link.name) return false;
    names.rename(root, tree.pathOf(link), tree.pathOf({ ...link, name }));
    this.#job.report(shownPath(`/${tree.pathOf(link)}`), record.name, `the name was taken, so it is called ${shownPath(name)} now`, true);
    return true;
  }
}

/** Whoever has given cfs new content paths would not learn otherwise that links are missing. */
async function reportLiveraid({ root, path }: Drive, { foreign }: NameCheck, job: Job): Promise<void> {
  for (const entry of foreign) {
    if (!/content[^/]*$/.test(entry.path) || !(await isLiveraidContent(pathBelow(root, entry.path)).catch(() => false))) continue;
    const file = `${path}/${shownPath(entry.path)}`;
    job.report(
      file,
      null,
      `liveraid has its symbolic links and the owners of directories only here. Run: cfs pool import --liveraid ${shellWord(file)}`,
      false,
    );
  }
}

/** `liveraid` is the path of a content file of liveraid. */
export async function importFiles(pool: Pool, job: Job, liveraid: string | null = null): Promise<void> {
  pool.commits.mustAcceptChanges();
  const content = liveraid === null ? null : await readLiveraidContent(liveraid);
  // The parity of an interrupted import must go before these files can change.
  while (pool.commits.isDeleting && pool.catalog.dead.values().some((body) => !body.ownsNames && body.stripes.count > 0)) {
    job.advance();
    await pool.commits.commit();
  }
  const drives = pool.drives.data.filter(({ isOnline, record }) => isOnline && !record.isDraining);
  for (const { record } of drives) record.isImporting = true;
  await pool.commits.commit();
  // All drives at once, so that their blocks meet in a stripe before its parity is written.
  await inParallel(drives, drives.length, async (drive) => {
    const check = new NameCheck(pool, drive, job, true);
    check.keepsLinks = true;
    await check.run();
    await check.dropNewBodies();
    for (const { isDirectory, sizeBytes } of new Map(check.foreign.map((entry) => [entry.ino, entry])).values())
      if (!isDirectory) job.totalBytes += sizeBytes;
    if (liveraid === null) await reportLiveraid(drive, check, job);
    await new Import(pool, drive, job, content).run(check);
    await check.addMissing();
    const first = job.firstUnresolved.get(drive.record.name);
    if (first === undefined) delete drive.record.leftOut;
    else drive.record.leftOut = first;
    delete drive.record.isImporting;
  });
  await pool.commits.commit();
  if (content !== null) await finishLiveraid(pool, content, job);
}

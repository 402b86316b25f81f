/** Random calls agree with `node:fs` on a local directory. Root also tries two users. */
import { hash } from "node:crypto";
import { execFileSync } from "node:child_process";
import { constants, readFileSync } from "node:fs";
import local from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { FileError, FileHandle, NodeCalls, Stats } from "./api.ts";
import { ownUmask } from "./connection.ts";
import { MemoryBed } from "./testing/memory-bed.ts";

interface Side {
  fs: NodeCalls;
  readonly top: string;
  readonly files: (FileHandle | undefined)[];
}
type Pick = <Item>(...items: Item[]) => Item;

const { O_CREAT, O_DIRECTORY, O_NOFOLLOW, O_RDWR } = constants;
const [ownUid, ownGid] = [process.geteuid?.() ?? 0, process.getegid?.() ?? 0];
const isOn = (name: string): boolean => readFileSync(`/proc/sys/fs/protected_${name}`, "utf8") !== "0\n";
const shown = (stats: Stats): unknown => [
  stats.mode.toString(8),
  stats.uid,
  stats.gid,
  stats.isDirectory() || [stats.size, stats.nlink],
  stats.mtimeMs < 1e6 && stats.mtime,
];
const sum = (bytes: Buffer): string => `${bytes.length} ${hash("md5", bytes)}`;

function picker(seed: string, picked: unknown[]): Pick {
  const bytes = hash("sha512", seed, "buffer");
  return (...items) => {
    const item = items[(bytes[picked.length] ?? 0) % items.length];
    picked.push(item);
    return item as never;
  };
}

/** A path has one ".." at most, and a link has none. So no call leaves `top`. */
function callsOf({ fs, top, files }: Side, pick: Pick, mayLink: boolean): Record<string, () => Promise<unknown> | undefined> {
  const name = (): string => pick("a", "b", "c", "é");
  const plain = (): string => `${top}/play/${name()}${pick(false, false, true) ? `/${name()}` : ""}`;
  const path = (): string => plain() + (pick(false, false, false, true) ? pick("/", "/.", "/..", "/../a", "//b", "/./c/") : "");
  const data = (): Buffer => Buffer.alloc(pick(0, 3, 100, 5000), pick("xy", "123"));
  const mode = (): number => pick(0o777, 0o777, 0o755, 0o700, 0o666, 0o444, 0o333, 0o6777);
  const [slot, position] = [pick(0, 1), pick(null, null, 0, 2, 6000)];
  const file = files[slot];
  return {
    writeFile: () => fs.writeFile(path(), data(), { flag: pick("w", "wx", "a", "r+"), mode: mode() }),
    appendFile: () => fs.appendFile(path(), ["ü", data()]),
    readFile: () => fs.readFile(path()).then(sum),
    truncate: () => fs.truncate(path(), pick(0, 2, 9000)),
    mkdir: () => fs.mkdir(path(), mode()),
    // Node names the errors of a broken way after its own further attempts.
    mkdirs: () =>
      fs.mkdir(plain(), { recursive: true }).then(
        (first) => first?.slice(top.length),
        () => "failed",
      ),
    rmdir: () => fs.rmdir(path()),
    unlink: () => fs.unlink(path()),
    rm: () => fs.rm(plain(), { recursive: pick(true, false) && process.geteuid?.() === 0, force: pick(true, false) }).catch(() => "failed"),
    // Where both errors apply, the version of the kernel decides.
    rename: () => fs.rename(path(), path()).catch((reason: unknown) => (reason as FileError).code.replace("ENOTEMPTY", "ENOTDIR")),
    link: () => (mayLink ? fs.link(path(), path()) : undefined),
    symlink: () => fs.symlink(pick("a", "b/", "c/a", ".", "é"), path()),
    readlink: () => fs.readlink(path()),
    realpath: () =>
      fs.realpath(plain()).then(
        (real) => real.slice(top.length),
        () => "failed",
      ),
    stat: () => fs.stat(path()).then(shown),
    lstat: () => fs.lstat(path()).then(shown),
    chmod: () => fs.chmod(plain(), mode()),
    chown: () => fs[pick("chown", "lchown")](plain(), pick(-1, 1001, 1002), pick(-1, 1001)),
    utimes: () => fs[pick("utimes", "lutimes")](path(), 1, pick<number | Date>(2.5, new Date(7250))),
    readdir: () => fs.readdir(path(), { withFileTypes: true }).then((all) => all.map((one) => `${one.name} ${one.isFile()}`).sort()),
    async open() {
      const opened = await fs.open(
        path(),
        pick<string | number>("r", "r+", "w", "w+", "a", "a+", "ax+", O_DIRECTORY, O_NOFOLLOW, O_CREAT | O_NOFOLLOW | O_RDWR),
      );
      files[slot] = opened;
      await file?.close();
    },
    read: () => file?.read(Buffer.alloc(200), 5, pick(1, 150), position).then(({ bytesRead, buffer }) => [bytesRead, sum(buffer)]),
    readv: () =>
      file?.readv([Buffer.alloc(2), Buffer.alloc(200)], position).then(({ bytesRead, buffers }) => [bytesRead, buffers.map(sum)]),
    write: () => file?.write(data(), { position }).then(({ bytesWritten }) => bytesWritten),
    writeText: () => file?.write("4142", position, "hex").then(({ bytesWritten }) => bytesWritten),
    writev: () => file?.writev([data(), Buffer.from("v")], position).then(({ bytesWritten }) => bytesWritten),
    readRest: () => file?.readFile().then(sum),
    ftruncate: () => file?.truncate(pick(0, 50)),
    fchmod: () => file?.chmod(mode() | 0o700),
    fstat: () => file?.stat().then(shown),
  };
}

async function step(side: Side, seed: string, mayLink: boolean): Promise<unknown> {
  const picked: unknown[] = [];
  const pick = picker(seed, picked);
  const calls = callsOf(side, pick, mayLink);
  const name = pick(...Object.keys(calls));
  const result = await calls[name]?.()?.catch((reason: unknown) => JSON.stringify(reason, ["code", "errno", "syscall"]));
  return `step ${seed} ${JSON.stringify(picked)} ${JSON.stringify(result)}`;
}

function become(uid: number): void {
  if (ownUid !== 0) return;
  process.seteuid?.(0);
  process.setegid?.(uid || ownGid);
  process.seteuid?.(uid);
}

const seeds = Array.from({ length: process.env["CFS_LONG"] === "1" ? 100 : 2 }, (_, seed) => seed);

test.each(seeds)("the calls agree with node:fs, seed %i", async (seed) => {
  await using bed = new MemoryBed(undefined, ownUmask());
  const top = await local.realpath(await local.mkdtemp(join(tmpdir(), "cfs-library-")));
  await bed.fs.mkdir("/top");
  await bed.fs.chown("/top", ownUid, ownGid);
  const own: Side = { fs: bed.as(ownUid, ownGid), top: "/top", files: [] };
  const reference: Side = { fs: local as unknown as NodeCalls, top, files: [] };
  const closeAll = (): Promise<unknown> =>
    Promise.all([own, reference].flatMap(({ files }) => files.splice(0).map(async (one) => one?.close())));
  try {
    for (const side of [own, reference]) {
      await side.fs.mkdir(`${side.top}/play`);
      for (const path of [side.top, `${side.top}/play`]) await side.fs.chmod(path, 0o777);
    }
    for (const [round, uid] of (ownUid === 0 ? [1001, 0, 1002, 1001, 0] : [ownUid, ownUid]).entries()) {
      const mayLink = round === 0 || uid === ownUid || isOn("hardlinks");
      become(uid);
      own.fs = bed.as(uid, process.getegid?.(), process.getgroups?.());
      for (let count = 0; count < 120; count++) {
        const label = `${seed}/${round}/${count}`;
        expect(await step(own, label, mayLink)).toBe(await step(reference, label, mayLink));
      }
      become(0);
      await closeAll();
    }
  } finally {
    become(0);
    await closeAll();
    if (ownUid !== 0) execFileSync("chmod", ["-R", "u+rwx", top]);
    await local.rm(top, { recursive: true });
  }
});

/**
 * Decides whether a salvage may go on in the target of one that has not ended. `source.json` says
 * what that one has copied. It is written before the first file, and removed after the last.
 *
 * Invariant: a file is kept only if it comes from the same state of the drives, and the machine has
 * run since. Files are synced only at the end, so a crash can leave names without their bytes.
 */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { lstat, readdir, readFile, rename, stat, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { basename, dirname, join } from "node:path";
import { CfsError } from "@cfs/core";

export const sourceName = "source.json";

/** The kernel frees the name of this socket when its process ends. */
export async function lockTarget(path: string): Promise<AsyncDisposable> {
  const { dev, ino } = await stat(path, { bigint: true });
  const lock = createServer((socket) => socket.destroy()).listen(`\0cfs-salvage/${dev}/${ino}`);
  await once(lock, "listening").catch((cause: unknown) => {
    if ((cause as NodeJS.ErrnoException).code !== "EADDRINUSE") throw cause;
    throw new CfsError("BUSY", `another salvage writes to ${path}`, { cause });
  });
  return lock.unref();
}

/** `folder`: that of the report. `isAlone`: the target has nothing else. */
export async function isUnfinished(folder: string, isAlone: boolean): Promise<boolean> {
  const found = await lstat(folder).catch(() => null);
  if (found?.isDirectory() !== true || found.uid !== process.geteuid?.()) return false;
  const names = await readdir(folder);
  if (names.includes(sourceName)) return !names.includes("report.jsonl");
  return isAlone && names.every((name) => name === "work");
}

/** A disk that is plugged in again, or a new network mount, gets a new inode in /sys. */
async function attachmentOf(path: string): Promise<string> {
  const { dev } = await stat(path);
  const device = `${(dev >>> 8) & 0xfff}:${(dev & 0xff) | ((dev >>> 12) & 0xf_ff00)}`;
  const found = await Promise.all(["dev/block", "class/bdi"].map((list) => stat(`/sys/${list}/${device}`).catch(() => null)));
  return [device, ...found.map((one) => one?.ino)].join("/");
}

/** Returns whether an earlier run has begun to copy. Throws if its files cannot be kept. */
export async function noteSource(folder: string, source: unknown): Promise<boolean> {
  const [path, draft, target] = [join(folder, sourceName), join(folder, "work", sourceName), dirname(folder)];
  const bootId = (await readFile("/proc/sys/kernel/random/boot_id", "utf8").catch(() => "")).trim();
  const disk = await attachmentOf(folder);
  const text = JSON.stringify({ bootId, disk, source });
  if (!existsSync(path)) {
    await writeFile(draft, text);
    await rename(draft, path);
    return false;
  }
  const refusal = (why: string): CfsError => new CfsError("NOT_EMPTY", `the salvage in ${target} cannot go on, because ${why}`);
  const before = await readFile(path, "utf8");
  if (bootId === "" || !before.includes(bootId)) throw refusal("its files may have lost data in a restart of the machine");
  if (!before.includes(`"${disk}"`)) throw refusal("its disk was attached again, so its files may have lost data");
  if (before !== text) throw refusal("it had other flags, other drives, or another state of them");
  // One file would pass for the copy of another one.
  const upper = basename(folder).toUpperCase();
  if (existsSync(join(target, upper)) && !(await readdir(target)).includes(upper)) throw refusal("that disk ignores the case of names");
  return true;
}

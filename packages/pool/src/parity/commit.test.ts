/**
 * Needs root, for a tmpfs. The drives are copied after each batch of calls of one commit. From each
 * copy, without two data drives, the pool must read all files as before the commit or as after it.
 */
import { execSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { type Name, rootInode, Serial, silentLogger, systemClock } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import { expect, onTestFinished, test, vi } from "vitest";
import type { Item } from "../catalog/tree.ts";
import { readConfig } from "../config.ts";
import { Names } from "../files/names.ts";
import { loadStore } from "../load-store.ts";
import { closePool, openPool, type Pool } from "../pool.ts";
import { poolStatus } from "../status.ts";

const caller = { uid: 0, gid: 0, pid: 1, groups: null };
const blockBytes = 8192;

async function open(directory: string): Promise<Pool> {
  const data = [1, 2, 3, 4].map((number) => `data d${number} d${number}\n`).join("");
  writeFileSync(`${directory}/conf`, `${data}parity p1\n2-parity p2\ncontent d1/content\nblocksize 8\nplacement roundrobin`);
  const pool = await openPool(readConfig(`${directory}/conf`), systemClock(), silentLogger, false);
  pool.commits.stop();
  return pool;
}

async function digestOf({ catalog, files }: Pool): Promise<string> {
  const lines: string[] = [];
  for (const [name, item] of catalog.tree.root.children ?? [])
    lines.push(
      `${name} ${createHash("sha1")
        .update((await files.reader.read(item, 0, 1 << 20)).parts[0] as Uint8Array)
        .digest("hex")}`,
    );
  return lines.sort().join("\n");
}

/** Returns the state before the changes, which wait for a commit. */
async function change(pool: Pool): Promise<string> {
  const names = new Names(pool, pool.commits, pool.files.bodies);
  const make = async (name: string, sizeBytes: number): Promise<void> => {
    const item = await names.make(
      rootInode,
      name as Name,
      { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null },
      caller,
      (made) => made,
    );
    await pool.files.write(item, 0, randomBytes(sizeBytes));
  };
  for (const name of "abcdefgh") await make(name, 2.3 * 8000);
  await pool.commits.commit();
  const before = await digestOf(pool);
  const at = (name: string): Item => pool.catalog.tree.at(name) as Item;
  await pool.files.write(at("a"), 100, randomBytes(blockBytes));
  await pool.files.write(at("b"), "end", randomBytes(blockBytes));
  await pool.files.truncate(at("c"), 9000, false);
  // The intent log gets only the second page of one block, and only the first page of the other.
  await pool.files.write(at("d"), 5000, randomBytes(10));
  await pool.files.write(at("h"), blockBytes + 10, randomBytes(10));
  await pool.files.allocate(at("e"), "punch", 0, 9000, true);
  await pool.files.truncate(at("f"), 0, false);
  names.unlink({ parent: rootInode, name: "g" as Name }, false, caller);
  await make("new", 9000);
  return before;
}

/** The files that the status of a pool names as half written. */
async function filesAtRisk(directory: string): Promise<string> {
  const { problems } = await poolStatus(await loadStore(readConfig(`${directory}/conf`), systemClock(), silentLogger), null);
  return /half written on their drives: (.*)/.exec(problems.join("\n"))?.[1]?.split(", ").sort().join(" ") ?? "";
}

// Only root can mount a tmpfs.
test.skipIf(process.geteuid?.() !== 0)("a commit has no write hole", { timeout: 180_000 }, async () => {
  const base = mkdtempSync(`${tmpdir()}/cfs-commit-`);
  const shell = (script: string): unknown => execSync(script, { cwd: base, shell: "bash" });
  shell(`mount -t tmpfs -o size=128M tmpfs ${base}; mkdir -p ${base}/live/d{1,2,3,4}`);
  onTestFinished(() => {
    vi.restoreAllMocks();
    shell(`umount -l ${base}`);
    rmSync(base, { recursive: true });
  });
  const pool = await open(`${base}/live`);
  const states = [await change(pool), await digestOf(pool)];
  const [serial, { run }] = [new Serial(), FileBatch.prototype];
  let count = 0;
  vi.spyOn(FileBatch.prototype, "run").mockImplementation(function (this: FileBatch) {
    return serial.run(() => run.call(this).finally(() => this.resultCount > 0 && shell(`cp -a --sparse=always live ${count++}`)));
  });
  await pool.commits.commit();
  vi.restoreAllMocks();
  await closePool(pool);
  const [seen, atRisk] = [[] as number[], [] as string[]];
  for (let step = 0; step < count; step++) {
    atRisk.push(await filesAtRisk(`${base}/${step}`));
    for (const lost of ["1,2", "2,4", "3,4"]) {
      shell(`rm -rf try; cp -a ${step} try; rm -r try/d{${lost}}`);
      const copy = await open(`${base}/try`);
      seen.push(states.indexOf(await digestOf(copy)));
      await closePool(copy);
    }
  }
  expect(seen.join("")).toMatch(/^0{30,}1+$/);
  expect([atRisk[0], atRisk[Math.floor(seen.indexOf(1) / 3) - 1], atRisk.at(-1)]).toEqual(["", "/a /b /c /d /e /h", ""]);
});

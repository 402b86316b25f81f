/**
 * Needs root, for a tmpfs. The drives are copied after each batch of calls of one commit. From each
 * copy, without two data drives, the pool must read all files as before the commit or as after it.
 */
import { execSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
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
const node = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;
const blockBytes = 8192;

async function open(directory: string): Promise<Pool> {
  const data = [1, 2, 3, 4].map((number) => `data d${number} d${number}\n`).join("");
  writeFileSync(`${directory}/conf`, `${data}parity p1\n2-parity p2\ncontent d1/content\nblocksize 8\nplacement roundrobin`);
  const pool = await openPool(readConfig(`${directory}/conf`), systemClock(), silentLogger, false);
  pool.commits.stop();
  // A power cut can take the whole redo log, so a commit must be safe without it.
  pool.redo.append = () => undefined;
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

const namesOf = (pool: Pool): Names => new Names(pool, pool.commits, pool.files.bodies);

async function make(pool: Pool, name: string, sizeBytes: number): Promise<void> {
  const item = await namesOf(pool).make(rootInode, name as Name, node, caller, (made) => made);
  await pool.files.write(item, 0, randomBytes(sizeBytes));
}

function unlink(pool: Pool, name: string): void {
  namesOf(pool).unlink({ parent: rootInode, name: name as Name }, false, caller);
}

/** Returns the state before the changes, which wait for a commit. */
async function change(pool: Pool): Promise<string> {
  for (const name of "abcdefgh") await make(pool, name, 2.3 * 8000);
  await pool.commits.commit();
  const before = await digestOf(pool);
  const at = (name: string): Item => pool.catalog.tree.at(name) as Item;
  await pool.files.write(at("a"), 100, randomBytes(blockBytes));
  await pool.files.write(at("b"), "end", randomBytes(blockBytes));
  await pool.files.truncate(at("c"), 9000, false);
  // The intent log gets only the second page of one block, and only the first page of the other.
  await pool.files.write(at("d"), 5000, randomBytes(10));
  await pool.files.write(at("h"), blockBytes + 10, randomBytes(10));
  await pool.files.allocate(at("e"), { action: "punch", beginBytes: 0, endBytes: 9000, keepsSize: true });
  await pool.files.truncate(at("f"), 0, false);
  unlink(pool, "g");
  await make(pool, "new", 9000);
  return before;
}

/** The files that the status of a pool names as half written. */
async function filesAtRisk(directory: string): Promise<string> {
  const { problems } = await poolStatus(await loadStore(readConfig(`${directory}/conf`), systemClock(), silentLogger), null);
  return /half written on their drives: (.*)/.exec(problems.join("\n"))?.[1]?.split(", ").sort().join(" ") ?? "";
}

function shell(base: string, script: string): void {
  execSync(script, { cwd: base, shell: "bash" });
}

function mountBase(): string {
  const base = mkdtempSync(`${tmpdir()}/cfs-commit-`);
  shell(base, `mount -t tmpfs -o size=128M tmpfs ${base}; mkdir -p ${base}/live/d{1,2,3,4}`);
  onTestFinished(() => {
    vi.restoreAllMocks();
    shell(base, `umount -l ${base}`);
    rmSync(base, { recursive: true });
  });
  return base;
}

/** Runs one commit, and closes the pool. Returns the directory of each copy. */
async function copySteps(base: string, pool: Pool): Promise<string[]> {
  const [serial, { run }] = [new Serial(), FileBatch.prototype];
  const steps: string[] = [];
  const copy = (): void => shell(base, `cp -a --sparse=always live ${steps.push(`${base}/${steps.length + 1}`)}`);
  vi.spyOn(FileBatch.prototype, "run").mockImplementation(function (this: FileBatch) {
    return serial.run(() => run.call(this).finally(() => this.resultCount > 0 && copy()));
  });
  await pool.commits.commit();
  vi.restoreAllMocks();
  await closePool(pool);
  return steps;
}

async function digestWithout(step: string, lost: string): Promise<string> {
  shell(dirname(step), `rm -rf try; cp -a ${step} try; rm -r try/d{${lost}}`);
  const copy = await open(`${dirname(step)}/try`);
  const digest = await digestOf(copy);
  await closePool(copy);
  return digest;
}

// Only root can mount a tmpfs.
test.skipIf(process.geteuid?.() !== 0)("a commit has no write hole", { timeout: 180_000 }, async () => {
  const base = mountBase();
  const pool = await open(`${base}/live`);
  const states = [await change(pool), await digestOf(pool)];
  const [seen, atRisk] = [[] as number[], [] as string[]];
  for (const step of await copySteps(base, pool)) {
    atRisk.push(await filesAtRisk(step));
    for (const lost of ["1,2", "2,4", "3,4"]) seen.push(states.indexOf(await digestWithout(step, lost)));
  }
  expect(seen.join("")).toMatch(/^0{30,}1+$/);
  expect([atRisk[0], atRisk[Math.floor(seen.indexOf(1) / 3) - 1], atRisk.at(-1)]).toEqual(["", "/a /b /c /d /e /h", ""]);
});

// Only root can mount a tmpfs.
test.skipIf(process.geteuid?.() !== 0)("a repack has no write hole", { timeout: 180_000 }, async () => {
  const base = mountBase();
  const pool = await open(`${base}/live`);
  // Each drive has two files in each of four stripes. Then d1 loses one in each.
  for (let number = 0; number < 32; number++) await make(pool, `${number}`, 3000);
  await pool.commits.commit();
  for (const name of ["0", "8", "16", "24"]) unlink(pool, name);
  await pool.commits.commit();
  const before = await digestOf(pool);
  // The repack has read this piece when the commit replaces it.
  await pool.files.write(pool.catalog.tree.at("12") as Item, 100, randomBytes(10));
  const states = [before, await digestOf(pool)];
  vi.spyOn(pool.space, "commitBlocks", "get").mockReturnValue(4);
  vi.spyOn(pool.space, "parityBytesFor").mockImplementation(({ record }) => (record.index === 0 ? 0 : 2 ** 40));
  const seen: number[] = [];
  for (const step of await copySteps(base, pool)) seen.push(states.indexOf(await digestWithout(step, "1,2")));
  expect(pool.catalog.stripes.column(0).stripeCount).toBe(2);
  expect(seen.join("")).toMatch(/^0{10,}1+$/);
});

/** An open pool without a mount, for one test. Its drives are directories. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { type Name, rootInode, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { onTestFinished, vi } from "vitest";
import { readConfig } from "../config.ts";
import { Names } from "../files/names.ts";
import { closePool, openPool, type Pool } from "../pool.ts";

const caller = { uid: 0, gid: 0, pid: 1, groups: null };
const node = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;

/** File number N has the name "N", and the files go to the drives in turn. */
export async function poolWith(
  dataCount: number,
  levelCount: number,
  blockKiB: number,
  contents: readonly Buffer[],
): Promise<Pool & { readonly clock: ManualClock }> {
  const base = mkdtempSync(`${tmpdir()}/cfs-recovery-`);
  const lines = ["content content", `blocksize ${blockKiB}`, "placement roundrobin"];
  for (let column = 0; column < dataCount; column++) {
    mkdirSync(`${base}/d${column}`);
    lines.push(`data d${column} d${column}`);
  }
  for (let level = 1; level <= levelCount; level++) lines.push(`parity ${level} p${level}`);
  writeFileSync(`${base}/conf`, lines.join("\n"));
  const clock = new ManualClock();
  const pool = await openPool(readConfig(`${base}/conf`), clock, silentLogger, false);
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await closePool(pool);
    rmSync(base, { recursive: true });
  });
  const names = new Names(pool, pool.commits, pool.files.bodies);
  for (const [index, bytes] of contents.entries())
    await pool.files.write(await names.make(rootInode, `${index}` as Name, node, caller, (made) => made), 0, bytes);
  await pool.commits.commit();
  return { ...pool, clock };
}

/**
 * Needs root, FUSE and Python. A kernel sends the same request to check a path and for stat(2).
 * Only the second may collect the changes of other mounts, and it must.
 */
import { mkdir, open, stat } from "node:fs/promises";
import { join } from "node:path";
import { Cluster, freePort } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { whySkipped } from "../settings.ts";

const fileCount = 600;
/**
 * Each file is made on the next mount. With turns, each would have to fetch the directory. No mount
 * guesses squares.
 */
const program = `
import os, sys
for n in range(${fileCount}):
    os.close(os.open(f"{sys.argv[1 + n % 3]}/{n * n}", os.O_CREAT | os.O_EXCL | os.O_WRONLY))
`;

test.skipIf(whySkipped("leases on names") !== null)("mounts ask only for the names that they make, and stat is exact", async () => {
  const http = `127.0.0.1:${await freePort()}`;
  const cluster = await Cluster.start({ serverFlags: ["--http", http] });
  onTestFinished(() => cluster.destroy());
  const paths: string[] = [];
  for (const name of ["a", "b", "c"]) paths.push(join((await cluster.mount({ name })).path, "all"));
  const [first, second] = paths as [string, string];
  await mkdir(first);
  await using handle = await open(second);

  expect(await cluster.run("python3", ["-c", program, ...paths])).toMatchObject({ code: 0 });
  const metrics = await (await fetch(`http://${http}/metrics`)).text();
  const countOf = (kind: string): number => Number(new RegExp(`^cfs_operations_total.*"${kind}".* (\\d+)$`, "m").exec(metrics)?.[1] ?? 0);
  expect(countOf("dirent")).toBeGreaterThan(0.5 * fileCount);
  expect(countOf("dirent") + countOf("inode") + countOf("lease")).toBeLessThan(1.3 * fileCount);

  const oldStat = ["-c", "import os, sys; print(os.stat(sys.argv[1]).st_nlink)", second];
  const ways = [
    async () => Number((await cluster.run("python3", oldStat)).stdout),
    async () => (await stat(second)).nlink,
    async () => (await handle.stat()).nlink,
  ];
  let linkCount = 2;
  for (const linksOf of ways) {
    for (let round = 0; round < 10; round++) for (const path of paths) await mkdir(join(path, `d${linkCount++}`));
    expect(await linksOf()).toBe(linkCount);
  }
});

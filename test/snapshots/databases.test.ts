/** Databases recover from snapshots. Needs root, /dev/fuse, Python and PostgreSQL of Debian. */
import { chmodSync, globSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { programArguments, withCluster } from "@cfs/testkit";
import { expect, test } from "vitest";
import { isLong, whySkipped } from "../settings.ts";

const count = isLong ? "20" : "6";
const [programs] = globSync("/usr/lib/postgresql/*/bin");
if (programs === undefined) console.warn("snapshots of databases are not tested: PostgreSQL is not installed");

test.skipIf(programs === undefined || whySkipped("a snapshot of a database") !== null)(
  `${count} snapshots of running SQLite and PostgreSQL databases have all that had committed`,
  { timeout: 600_000 },
  () =>
    withCluster({ drives: 3, shards: 3 }, async (cluster) => {
      const mount = await cluster.mount();
      const [top, scratch] = [join(mount.path, "databases"), join(cluster.base, "scratch")];
      chmodSync(cluster.base, 0o755);
      for (const path of [top, scratch]) mkdirSync(path);
      const create = programArguments(["admin", "snapshot", "create", "/databases", "--server", cluster.address, "--name"]);
      const words = [join(import.meta.dirname, "src/databases.py"), top, scratch, String(programs), count, process.execPath, ...create];
      const { stdout, stderr } = await cluster.run("python3", words, 500_000);
      expect(stdout + stderr).toBe(`${count} recovered\n`);
    }),
);

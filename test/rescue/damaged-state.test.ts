/** Needs root and FUSE. The only copy of a state has damaged blocks. Both rescues save the rest. */
import { globSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withNodes } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { report, shell } from "./reports.ts";

const isSkipped = whySkipped("damaged-state") !== null;
const fileCount = 6_000;
// Long names fill a write buffer of the state, so that it makes a table.
const fill = `import os, sys, hashlib
for n in range(${fileCount}):
    name = hashlib.shake_128(b"%d" % n).hexdigest(120)
    open(f"{sys.argv[1]}/{name}", "w").write(name[:20])`;

/** Each file must have the bytes that belong to its name. */
function namedCount(directory: string): number {
  const names = readdirSync(directory);
  expect(names.filter((name) => readFileSync(join(directory, name), "utf8") !== name.slice(0, 20))).toEqual([]);
  return names.length;
}

test.skipIf(isSkipped)("a damaged block among the names of a directory costs only these names", { timeout: 400_000 }, () =>
  withNodes({ nodes: 1, drives: 1, serverFlags: ["--shards", "1"] }, async (cluster) => {
    const [node, mount, to] = [cluster.nodes[0] as TestNode, await cluster.mount(), join(cluster.base, "out")];
    await shell('mkdir "$1/d"; python3 -c "$2" "$1/d"; sync "$1"', mount.path, fill);
    await cluster.cfsMust(["umount", mount.path]);
    await node.end("SIGTERM");
    const kv = join(node.data[0] as string, "state/kv");
    const tables = readdirSync(kv).flatMap((name) => (name.endsWith(".sst") ? join(kv, name) : []));
    const [table = ""] = tables.sort((one, other) => statSync(other).size - statSync(one).size);
    const bytes = readFileSync(table);
    // The names come first in a table, and take about half of it.
    for (const share of [0.1, 0.25]) bytes.fill(0x55, Math.floor(share * bytes.length), Math.floor(share * bytes.length) + 16);
    writeFileSync(table, bytes);

    const salvaged = await report(["salvage", "--to", to], node.data);
    const count = namedCount(join(to, "d"));
    expect([salvaged.code, count > 0.9 * fileCount]).toEqual([3, true]);
    expect(count + readdirSync(join(to, "cfs-salvage/nameless")).length).toBe(fileCount);

    const flags = ["--force", "--yes", "--listen", node.address];
    const repaired = await report(["repair", "--force-quorum", ...flags], node.data, cluster.environment);
    expect(repaired).toMatchObject({ code: 3, isRepaired: true, fileCount, counts: { lost: 1, incomplete: 0 } });
    await cluster.restart(node);
    const { path } = await cluster.mount("again");
    expect(namedCount(join(path, "d")) + globSync("lost+found/*/*", { cwd: path }).length).toBe(fileCount);
    await cluster.cfsMust(["fsck", "--server", node.address]);
  }),
);

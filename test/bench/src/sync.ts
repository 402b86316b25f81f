/**
 * Compares `cfs sync` of a source tree into a mount with `rsync -a`, in turns:
 * `node --conditions=cfs-source sync.ts TREE [ROUNDS]`, as root. Both end with a durable copy.
 */
import { loadavg } from "node:os";
import { resolve } from "node:path";
import { Cluster } from "@cfs/testkit";

const timeoutMs = 3_600_000;

async function compare(tree: string, roundCount: number): Promise<void> {
  await using cluster = await Cluster.start();
  const mount = await cluster.mount();
  const ways = {
    rsync: (target: string) => cluster.run("sh", ["-ec", 'rsync -a "$0/" "$1"; sync "$1"', tree, target], timeoutMs),
    "cfs sync": (target: string) => cluster.cfs(["sync", tree, target], timeoutMs),
  };
  for (let round = 0; round < roundCount; round++) {
    for (const [name, run] of Object.entries(ways)) {
      for (const pass of ["first", "second"]) {
        const beginMs = performance.now();
        const { code, stderr } = await run(`${mount.path}/${name} ${round}`);
        if (code !== 0) throw new Error(`${name} failed: ${stderr}`);
        process.stdout.write(`${name}, ${pass} run: ${((performance.now() - beginMs) / 1000).toFixed(2)} s, load ${loadavg()[0]}\n`);
      }
    }
  }
}

await compare(resolve(process.argv[2] ?? "/usr/include"), Number(process.argv[3] ?? 3));

/**
 * The drives of servers that do not serve: damage, failure, replacement. Needs root and /dev/fuse.
 */
import { mkdir, open, readdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import type { FileInfoReply } from "@cfs/api";
import { nativeCodec, seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { flipDrive } from "../drives/bit-flips.ts";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const reason = whySkipped("the drives of a cluster");
const pageBytes = 4096;

/**
 * Under load the drives also have fragments that nothing checks: those of a write that was given
 * up, and those of a narrow segment that is about to be stored again.
 */
async function lastingSegments(operator: Operator, path: string): Promise<Set<number>> {
  const { segments } = JSON.parse(await operator.must(`info ${path} --json`)) as FileInfoReply;
  return new Set(segments.filter(({ dataFragments }) => dataFragments === 4).map(({ id }) => id));
}

/** It takes the newest large fragment of one of the segments, and removes that one from them. */
async function flipBit(drive: string, offsetBytes: number, segments: Set<number>): Promise<void> {
  const names = (await readdir(join(drive, "segments"))).filter((name) => /^c\d+\.cfs$/.test(name));
  for (const name of names.sort().reverse()) {
    await using file = await open(join(drive, "segments", name), "r+");
    const bytes = await file.readFile();
    for (let at = bytes.length - pageBytes; at >= 0; at -= pageBytes) {
      const page = bytes.subarray(at, at + pageBytes);
      if (page.toString("latin1", 0, 4) !== "CFSF") continue;
      const { segment, index, k, fragmentBytes } = nativeCodec.decodeHeader(page);
      // fsck reads the chunk table to name the files, and every read mends the fragments it needs.
      const hasTable = index === k - 1;
      if (fragmentBytes < 64 << 10 || hasTable || !segments.delete(segment)) continue;
      await file.write(Buffer.of(bytes.readUInt8(at + offsetBytes) ^ 1), 0, 1, at + offsetBytes);
      await file.sync();
      return;
    }
  }
  expect.unreachable(`${drive} has no large fragment`);
}

test.skipIf(reason !== null)("any server checks, replaces, adds and removes the drives of any other", async () => {
  await Operator.with({}, async (operator) => {
    const { cluster } = operator;
    const [, , two = "", twoMore = "", three = "", threeMore = ""] = cluster.nodes.flatMap(({ data }) => data);
    const [fresh = "", added = ""] = ["fresh", "added"].map((name) => join(cluster.base, name));
    await Promise.all([mkdir(fresh), mkdir(added)]);
    await operator.settled(({ layout }) => layout?.k === 4);
    await operator.write("docs", 48);
    await operator.settled(({ space }) => space.deadBytes === 0);
    expect(await operator.must("admin drive list")).toMatch(/^ +1 .* ok .*n1d1$[^]*^ +3 .* ok .*n3d2$/m);
    expect(await operator.metrics(await cluster.serving())).toMatch(/^cfs_drive_up\{node="3",.*n3d2"\} 1$/m);

    // In one segment, the repair of the first could mend the second before the scrub gets there.
    const segments = await lastingSegments(operator, "/docs/large");
    await flipBit(two, 10, segments);
    await flipBit(three, 20_000, segments);
    expect((await operator.cfs("fsck")).stdout).toMatch(/n2d1\) of server 2: .*holds parts of \/docs\/large/);
    expect(await operator.must("admin status")).toMatch(/^ *scrub +every 14d; some data has waited .* for its first check$/m);
    const found = await operator.must("admin scrub");
    expect(found).toMatch(/n3d1\) of server 3: .*; repaired; holds parts of \/docs\/large/);
    expect(found).toContain("2 wrong or missing, 2 repaired");
    const scrubbed = await operator.settled();
    expect([scrubbed.repair.repaired, ...scrubbed.drives.map(({ checksumErrors }) => checksumErrors)]).toEqual([2, 0, 0, 1, 0, 1, 0]);
    expect(await operator.must("admin status")).toMatch(/^ *scrub +every 14d; the oldest check is .* old$/m);

    // A stream has too few fragments for a suspicion.
    for (let count = 0; count < 20; count++) await operator.write(`more${count}`, 2);
    await flipDrive(twoMore, (name) => name.endsWith(".cfs") && name.startsWith("segments"), 200, seededRandom(1));
    await operator.must("admin scrub");
    await operator.until(/n2d2\) of server 2 is suspect: 16 or more pieces of files on it were damaged/);
    await rename(twoMore, `${twoMore}.gone`);
    await operator.until(/n2d2\) of server 2 is failed/);
    expect(await operator.must(`admin drive replace ${twoMore} ${fresh}`)).toContain("all data is redundant again");

    expect((await operator.cfs(`admin drive remove ${threeMore}`)).stderr).toContain("only 5 would remain");
    expect((await operator.cfs(`admin drive add ${added}`)).stderr).toContain("--node NUMBER");
    await operator.must(`admin drive add --node 3 ${added}`, operator.node(2));
    expect(await operator.must(`admin drive remove ${threeMore}`, operator.node(2))).toContain("is empty now");
    await operator.node(3).end("SIGKILL");
    await rm(threeMore, { recursive: true });
    await cluster.restart(operator.node(3));
    expect((await operator.settled()).drives.slice(2).map(({ path }) => path)).toEqual([two, fresh, three, added]);
    await operator.node(1).end("SIGKILL");
    await operator.until(/server 1 .* is down/);
    await operator.compare();

    // From here on nobody reads the file, and nobody asks for a scrub.
    for (const node of cluster.nodes) {
      node.flags = ["--scrub-every", "5s", ...node.flags];
      if (node.number !== 1) await node.end("SIGKILL");
      await cluster.restart(node);
    }
    await operator.settled();
    await flipBit(two, 20_000, await lastingSegments(operator, "/docs/large"));
    const events = (): Promise<string> => operator.must("admin events");
    await expect
      .poll(events, { interval: 2_000, timeout: 90_000 })
      .toMatch(/automatic scrub has found damaged fragments, and has repaired (\d+) of \1\b/);
    expect(await operator.metrics(await cluster.serving())).toMatch(/^cfs_scrub_period_seconds 5$/m);
  });
});

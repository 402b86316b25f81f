/** What scripts for commit 6281954 do with a server. Needs root and network namespaces. */
import { programArguments } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { whySkipped } from "../settings.ts";

test.skipIf(whySkipped("old scripts") !== null)("addresses, metrics and status fields of old scripts work", async () => {
  await using site = new Site();
  await site.isolate();
  const flags = ["--shards", "2", "--listen", "0.0.0.0:9400", "--http", "0.0.0.0:9401"];
  const server = await site.start(["server", "start", "--data", site.directory("drive"), ...flags], 9400);
  await expect.poll(() => server.log).toContain("has no certificates, so it listens on 127.0.0.1 only");
  const listeners = (await site.must("ss", "-Hltn")).match(/\S+:940\d/g);
  expect(listeners?.toSorted()).toEqual(["0.0.0.0:9401", "127.0.0.1:9400"]);

  const { stdout } = await site.run(
    process.execPath,
    "-e",
    "fetch('http://127.0.0.1:9401/metrics').then((r) => r.text()).then(console.log)",
  );
  for (const name of ["recoded_segments_total", "recode_waiting_segments", "homeless_fragments"])
    expect(stdout).toContain(`\ncfs_${name} 0\n`);
  expect(stdout).toMatch(/^cfs_journal_depth_entries \d+$/m);
  const status = await site.run(process.execPath, ...programArguments(["admin", "status", "--json"]));
  const index: unknown = expect.any(Number);
  expect(JSON.parse(status.stdout)).toMatchObject({
    details: { recode: { waiting: 0, recoded: 0, bytes: 0 }, repair: { homeless: 0 }, journal: { lastIndex: index, durableIndex: index } },
  });
});

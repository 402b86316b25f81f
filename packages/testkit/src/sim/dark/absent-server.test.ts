/** One of eight servers is away. Only the data that it has a part of waits for it. */
import { rootInode } from "@cfs/core";
import type { Segment } from "@cfs/namespace";
import { expect, test } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { DarkSite } from "./dark-site.ts";

test.each(["mover", "deduper"])("the %s works on all other data", { timeout: 60_000 }, async (worker) => {
  const site = new DarkSite(new Simulation({ seed: 1 }), standardMountRules, 8, { graceMs: 600_000 });
  await site.start();
  for (let shard = 1; shard < 7; shard++) {
    const directory = await site.directoryIn(shard);
    const text = Buffer.from(site.sim.random.bytes(new Uint8Array(20_000))).toString("hex");
    await site.on(site.mounts[0], "a file is written", (shell) => shell.write(`${directory}/file`, text));
  }
  await site.until("all is packed", () => site.servers.shards.every(({ state }) => state.usage().journalLiveBytes === 0));
  const segments = await site.finish("segments are listed", Array.fromAsync(site.engine.allShards.segments()));
  const { records } = site.engine.table;
  const segmentsOn = (node: number): Segment[] => segments.filter(({ places }) => places.some(({ drive }) => records[drive].node === node));
  const left = (): Segment[] =>
    segments.filter(({ id }) => site.servers.shards.some(({ state }) => (state.segment(id)?.liveBytes ?? 0) > 0));
  const node = [8, 7, 6, 5].find((one) => segmentsOn(one).length % segments.length > 0) ?? expect.unreachable();

  site.server(node).crash("kill");
  await site.until(
    "the others serve",
    () => site.servers.engine?.others.isAnyAway === true && !site.engine.shards.team.present.includes(node),
  );
  await site.pass(5);
  const { storage, reduction } = site.engine;
  const setting = { redundancy: { k: 3, m: 3 }, restSec: 1 };
  await site.finish(
    "it is set",
    worker === "mover" ? storage.set(rootInode, "/", setting) : reduction.set(rootInode, "/", { dedupe: true }),
  );
  await site.until("the other data is stored again", () => left().length <= segmentsOn(node).length, 30);
  await site.pass(5);
  expect(left()).toEqual(segmentsOn(node));

  site.server(node).start();
  await site.settled();
  await site.until("the rest is stored again", () => left().length === 0, 30);
  await site.finish("all is checked", site.servers.check());
});

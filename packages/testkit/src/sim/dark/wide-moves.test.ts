/** Twenty servers lose power at each step of a move to 16+3. */
import { rootInode } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import { DarkSite } from "./dark-site.ts";

const seeds = process.env["CFS_LONG"] === "1" ? [1, 2, 3, 4, 5, 6] : [1];

test.each(seeds)("data arrives whole, and then survives three servers: seed %i", { timeout: 120_000 }, async (seed) => {
  const steps = ["a drive takes its fragment", "fragments are written", "the copy is published", "the old one is freed"];
  const crash = (step: string, node: number): void => {
    if (steps[0] !== step) return;
    steps.shift();
    site.sim.queue.schedule(site.sim.random.below(50), () => site.server(node).crash("power"));
    site.sim.queue.schedule(1e6, () => site.server(node).start());
  };
  const engine: MountRules["engine"] = ({ segments: store, shards: { team } }) => {
    const [write, freeAll] = [store.write.bind(store), store.freeAll.bind(store)];
    store.write = async (id, target, ...rest) => {
      if (!target.hasOwnCode) return write(id, target, ...rest);
      const [step] = steps;
      const others = store.planner.choose(target, id)?.map((drive) => store.drive(drive)?.node);
      crash("fragments are written", team.self);
      crash("a drive takes its fragment", others?.find((node) => team.nodes.includes(node) && node !== team.self) ?? 0);
      return write(id, target, ...rest).finally(() => step === steps[0] && crash("the copy is published", team.self));
    };
    store.freeAll = (...segments) => (crash("the old one is freed", team.self), freeAll(...segments));
  };
  const site: DarkSite = new DarkSite(new Simulation({ seed }), { ...standardMountRules, engine }, 20);
  await site.start();
  const [[writer, reader], text] = [site.mounts, Buffer.from(site.sim.random.bytes(new Uint8Array(30_000))).toString("hex")];
  // The steps need a move that fails at the first crash. That of the second shard survives it.
  vi.spyOn(writer.session, "placesRootFiles", "get").mockReturnValue(false);
  await site.on(writer, "a file is written", (shell) => shell.write("file", text));
  await site.settled();
  await site.finish("the age is set", site.engine.storage.set(rootInode, "/", { restSec: 1 }));
  await site.until("each step has had its crash", () => steps.length === 0);
  await site.settled();
  await site.finish("all is checked", site.servers.check());
  const segments = await site.finish("segments are listed", Array.fromAsync(site.engine.allShards.segments()));
  const live = segments.filter(({ liveBytes }) => liveBytes > 0);
  expect(live).toMatchObject([{ k: 16, m: 3 }]);
  const { records } = site.engine.table;
  for (const { drive } of live[0].places.slice(0, 3)) site.server(records[drive].node).crash("power");
  expect(await site.on(reader, "the file is read", (shell) => shell.tree("file"))).toEqual({ file: text });
});

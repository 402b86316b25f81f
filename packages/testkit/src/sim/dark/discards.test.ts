/** A discard whose tree reaches into shards that lose their majority, or whose coordinator dies. */
import { expect, test } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { DarkSite } from "./dark-site.ts";

const folder = ".cfs-draft-discard-0";

/** The top and one directory below it lie in a shard that shares no voter with the first one. */
async function start() {
  const site = new DarkSite(new Simulation({ seed: 1 }), standardMountRules, 10);
  await site.start();
  const shard = site.engine.shards.team.owners.findIndex((_, at) => !site.votersOf(at).some((node) => site.votersOf(0).includes(node)));
  const [top, near, far, kept] = [await site.directoryIn(shard), await site.directoryIn(0), await site.directoryIn(shard), "kept"];
  await site.on(site.mounts[0], "the tree is made", async (shell) => {
    for (const name of [near, far]) {
      for (let number = 0; number < 10; number++) await shell.write(`${name}/${number}`, "text");
      await shell.rename(name, `${top}/${name}`);
    }
    await shell.link(`${top}/${far}/9`, kept);
  });
  const expectGone = async (): Promise<void> => {
    await site.settled();
    await site.pass(5);
    expect(await site.on(site.mounts[1], "all is read", (shell) => shell.tree(""))).toEqual({ [`${folder}/`]: "", [kept]: "text" });
    expect((await site.on(site.mounts[1], "a stat", (shell) => shell.stat(kept))).nlink).toBe(1);
  };
  return { site, top, victims: site.votersOf(shard).slice(0, 3), expectGone };
}

test("a discard goes on when its dark shard is back", { timeout: 180_000 }, async () => {
  const { site, top, victims, expectGone } = await start();
  site.onApplied = (_shard, { type }) => {
    if (type !== "unlink") return;
    site.onApplied = () => undefined;
    for (const victim of victims) site.server(victim).process.pause();
  };
  await site.finish("the discard", site.engine.discards.discard(`/${top}`));
  await site.until("a shard is dark", () => site.servers.engine?.shards.team.isWhole === false);
  await site.on(site.mounts[1], "the name is free", async (shell) => {
    await shell.write(top, "new");
    await shell.remove(top);
  });
  for (const victim of victims) site.server(victim).process.resume();
  await expectGone();
});

test.each(["prepare", "decide", "unlink"])("the coordinator dies at the first %s", { timeout: 180_000 }, async (moment) => {
  const { site, top, expectGone } = await start();
  await site.finish("an earlier discard", site.engine.discards.discard(`/${await site.directoryIn(0)}`));
  await site.pass(3);
  const coordinator = site.server(site.engine.shards.team.self);
  let isDue = false;
  site.onApplied = (_shard, { type }) => void (isDue ||= type === moment);
  site.engine.discards.discard(`/${top}`).catch(() => undefined);
  await site.sim.run(site.sim.nowUs + 30e6, () => isDue);
  expect(isDue).toBe(true);
  coordinator.crash("kill");
  await site.pass(3);
  coordinator.start();
  await site.settled();
  // The caller has no answer, and asks again.
  const again = await site.finish(
    "the discard",
    site.engine.discards.discard(`/${top}`).then(() => "done", String),
  );
  expect(again).toMatch(moment === "prepare" ? /done|NOT_FOUND/ : /NOT_FOUND/);
  await expectGone();
});

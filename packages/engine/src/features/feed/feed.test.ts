/** The feed on a real engine: positions, pages, gaps, and the end of old events. */
import { discardsInode, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { WatchEvent } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

const soon = { timeout: 25_000, interval: 50 };
const caller = { uid: 0, gid: 0, groups: [] };
const change = { caller, time: { sec: 1, nsec: 0 } } as const;

/** Up to the present, or up to a gap. */
async function watch(bed: EngineBed, since: string, path = "", eventsMax = 7) {
  await bed.engine.feed.start();
  const events: WatchEvent[] = [];
  for (;;) {
    const page = await bed.engine.feed.watch({ caller, path, since }, { waitMs: 0, eventsMax });
    events.push(...page.events);
    since = page.next;
    if (page.isGap || page.completeUntilMs > 0) return { ...page, events, lines: events.map((one) => `${one.kind} ${one.path}`) };
  }
}

const pageCount = async (bed: EngineBed) => {
  const scans = bed.engine.shards.list.map(
    ({ machine }) => (machine.store(), machine.space.scan({ begin: "W\x01", end: "W\x04", limit: 100 })),
  );
  return (await Promise.all(scans)).flat().length;
};

test("each position gives exactly the events behind it, and a write comes again after it was read", async () => {
  await using bed = await EngineBed.start({ shardCount: 3 });
  await bed.create();
  const since = await bed.engine.feed.start();
  const files: InodeNumber[] = [];
  for (let count = 0; count < 300; count++) files.push(await bed.create(count < 280 ? 1 : count % 3));
  const { events, next } = await watch(bed, since);
  expect(events).toHaveLength(300);
  const namesOf = (list: readonly WatchEvent[]) => list.map(({ path }) => path);
  for (const at of [0, 255, 290, 299])
    expect(namesOf((await watch(bed, events[at]?.position ?? "", "", 100)).events)).toEqual(namesOf(events.slice(at + 1)));
  expect((await watch(bed, since, "/d2")).events).toHaveLength(7);
  expect((await watch(bed, since, "/d")).events).toEqual([]);

  let position = next;
  for (let round = 0; round < 2; round++) {
    await bed.write({ ino: files[0] ?? rootInode, offsetBytes: 0, lengthBytes: 9000 });
    const page = await watch(bed, position);
    expect(page.lines).toEqual(["written /d1/f65538"]);
    position = page.next;
  }
  expect((await watch(bed, `t${Date.now() + 60_000}`)).next).toBe(position);
  expect(await watch(bed, "t1")).toMatchObject({ isGap: true, next: since });
  await expect(watch(bed, "yesterday")).rejects.toMatchObject({ code: "INVALID" });
});

test("a reader is told of a gap: after a repair, when events have expired, and after the feed was off", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { feed } = bed.engine;
  const since = await feed.start();
  await bed.run({ type: "mend", items: [{ kind: "usage", name: "inodes", delta: 0 }] });
  const repaired = await watch(bed, since);
  expect(repaired.isGap).toBe(true);

  for (let count = 0; count < 600; count++) await bed.create(1);
  await bed.run({
    type: "rename",
    parent: rootInode,
    name: "d1" as Name,
    newParent: rootInode,
    newName: "e" as Name,
    flags: 0,
    whiteout: 0,
    ...change,
  });
  const { lines, next } = await watch(bed, repaired.next, "", 4096);
  expect([lines.length, lines[0]?.slice(0, 12), lines[600]]).toEqual([601, "created /d1/", "renamed /e"]);
  await feed.keeper.set({ keepMs: 1 });
  await vi.waitFor(async () => expect(await watch(bed, repaired.next, "", 4096)).toMatchObject({ isGap: true, next }), soon);
  expect(await watch(bed, next)).toMatchObject({ isGap: false, events: [] });
  expect(bed.engine.shards.at(1).state.feed.first).toBe(512);

  await feed.keeper.turnOff();
  await vi.waitFor(async () => expect(await pageCount(bed)).toBe(0), soon);
  await bed.create(1);
  expect(await pageCount(bed)).toBe(0);
  expect((await watch(bed, next)).isGap).toBe(true);
  expect(await bed.check()).toEqual([]);
});

test("a discard is one deleted directory, also for a reader below it and for one that comes late", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { discards, feed, views } = bed.engine;
  const inner = await bed.makeDirectory("in", await bed.makeDirectory("top"));
  const since = await feed.start();
  await bed.makeDirectory("early", inner);
  await bed.create(1, inner);
  await discards.discard("/top");
  await expect.poll(async () => (await views.inode(live, discardsInode))?.entryCount, soon).toBe(0);
  const lines = ["created /top/in/early", expect.stringMatching(/^created \/top\/in\/f/), "deleted /top"];
  for (const path of ["", "/top", "/top/in"]) expect((await watch(bed, since, path)).lines).toEqual(lines);
  const stranger = { caller: { uid: 7, gid: 7, groups: [] }, path: "/top/in", since };
  expect((await feed.watch(stranger, { waitMs: 0, eventsMax: 100 })).events.at(-1)).toMatchObject({
    kind: "deleted",
    path: "/top",
    from: "",
  });
});

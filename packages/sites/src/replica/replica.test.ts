/** Two real replicas on simulated clusters. `pnpm sim --sites` runs random programs on them. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { accessAclName, inodeFlag } from "@cfs/namespace";
import { aclBytes, aclText } from "@cfs/namespace/testing";
import { script, SiteBed as Bed } from "@cfs/testkit/sim";
import type { SimSite, SiteWork as Work } from "@cfs/testkit/sim";
import { expect, test, vi } from "vitest";
import { superuser } from "./edit.ts";
import { pageShape } from "./item-format.ts";
import { replyShapes } from "./message-format.ts";
import { Peer } from "./peer.ts";
import type { SiteReplica } from "./ports.ts";
import { decode, encode } from "./shape-format.ts";

vi.setConfig({ testTimeout: 120_000 });

const mebibyte = 1 << 20;
const { signal } = new AbortController();
const replicaOf = (site: SimSite): SiteReplica => site.replica as SiteReplica;

test("renames and links move no data, a small change only its bytes, and holes stay holes", async () => {
  const bed = await Bed.with("mkdir d", "write log one", "write log.1 zero");
  const { a, b } = bed;
  await bed.on(a, bed.fill("d/big", 0, 300_000));
  await bed.on(a, bed.fill("d/big", 2 * mebibyte, 4_096));
  await bed.settle();
  const [{ ino }, sentBytes] = [await bed.on(b, (shell) => shell.stat("p/d/big")), a.sentBytes];
  await bed.change(
    a,
    script("rename d/big d/moved", "rename d e", "rename log t", "rename log.1 log", "rename t log.1", "link log e/same"),
  );
  expect(a.sentBytes).toBe(sentBytes);
  await bed.on(b, () => b.mounted.vfs.liveTree.punch(ino, 0, 8_192, superuser));
  await bed.change(b, bed.fill("e/moved", 100_000, 10));
  expect([a.sentBytes, b.sentBytes]).toEqual([sentBytes, 10]);
  for (const site of bed.sites) expect((await bed.on(site, (shell) => shell.stat("p/e/moved"))).allocatedBytes).toBe(300_000 - 4_096);
  expect(await bed.listed(a)).toEqual([]);
  const { round, snapshot } = replicaOf(b).status();
  await bed.pass(5);
  expect(replicaOf(b).status()).toMatchObject({ round, lagMs: 0, lagBytes: 0, phase: "idle" });
  expect((await bed.finish(b.engine.snapshots.list())).map(({ name }) => name)).toEqual([snapshot]);
});

test("owners and ACLs go through the map, in both directions", async () => {
  const bed = await Bed.booted();
  const { a, b } = bed;
  b.settings = { ...b.settings, users: [{ theirs: 1000, mine: 2000 }], groups: [{ theirs: 5, mine: 6 }] };
  bed.connect();
  await bed.on(a, async (shell) => {
    await shell.write("p/f", "text");
    await shell.change("p/f", { uid: 1000, gid: 5, mode: 0o4750 });
    await shell.vfs.setXattr(
      (await shell.stat("p/f")).ino,
      accessAclName,
      aclBytes("u::rwx,u:1000:r--,g::---,m::r-x,o::---"),
      0,
      false,
      superuser,
    );
    await shell.vfs.makeNode(
      ...(await shell.place("p/null")),
      { kind: "character", mode: 0o666, umask: 0, rdev: 259, target: null },
      superuser,
    );
  });
  await bed.on(b, (shell) => shell.write("p/g", "").then(() => shell.change("p/g", { uid: 2000 })));
  await bed.settle();
  const copy = await bed.on(b, (shell) => shell.stat("p/f"));
  expect(copy).toMatchObject({ uid: 2000, gid: 6, mode: 0o4750 });
  expect(aclText(await bed.on(b, async ({ vfs }) => vfs.getXattr(copy.ino, accessAclName)))).toContain("2000");
  expect(await bed.on(a, (shell) => shell.stat("p/g"))).toMatchObject({ uid: 1000 });
  expect(await bed.verify()).toMatchObject({ entryCount: 3, differenceCount: 0, wasInSync: true });
});

test.each(["a", "b"] as const)("%s writes first and loses, and can take each conflict back", async (name) => {
  const bed = await Bed.with("write f old", "link f f2", "write gone old", "write m old", "write x old");
  const [early, late] = name === "a" ? [bed.a, bed.b] : [bed.b, bed.a];
  await bed.apart(
    early,
    ["write f early", "write new early", "remove gone", "rename m m1", "chmod x 600"],
    ["write f late", "write new late", "append gone er", "rename m m2", "chmod x 640"],
  );
  expect(await bed.files()).toEqual({
    "p/f": "late",
    "p/f2": "late",
    "p/new": "late",
    "p/gone": "older",
    "p/m2": "old",
    "p/x": "old (640)",
  });
  const lines = ["attributes /x mine", "content /f2 mine early", "moved /m2 mine", "name /new mine early", "removed /gone mine"];
  const anyLink = (line: string): string => line.replace("/f ", "/f2 ");
  expect((await bed.listed(late)).map(anyLink)).toEqual(lines);
  expect((await bed.listed(early)).map(anyLink)).toEqual(lines.map((line) => line.replace("mine", "theirs")));
  expect(await bed.on(late, (shell) => shell.stat(".cfs-conflicts"))).toMatchObject({ uid: 0, mode: 0o700 });
  for (const { id } of await bed.conflicts(early)) await bed.finish(replicaOf(early).resolve(id, "mine"));
  await bed.settle();
  expect(await bed.files(late)).toEqual({ "p/f": "early", "p/f2": "early", "p/new": "early", "p/m1": "old", "p/x": "old (600)" });
  expect([await bed.listed(early), await bed.listed(late)]).toEqual([[], []]);
  await expect(bed.finish(replicaOf(early).resolve("../pair", "mine"))).rejects.toThrow("no conflict with this id");
});

/** One conflict of each kind, all lost by site a, and then a cut. The turn is with `next`. */
async function quarrel(next: "a" | "b"): Promise<Bed> {
  const bed = await Bed.with("write f old", "write h old", "link h h2", "write gone old", "write m old", "write x old");
  await bed.apart(
    bed.a,
    ["write f early", "write h early", "write new early", "remove gone", "rename m m1", "chmod x 600"],
    ["write f late", "write h late", "write new late", "append gone er", "rename m m2", "chmod x 640"],
  );
  const hasTurn = (): boolean => replicaOf(bed.a).status().round % 2 === (next === "a" ? 0 : 1);
  for (const site of [...bed.sites, ...bed.sites]) if (!hasTurn()) await bed.change(site, script("write turn 1", "remove turn"));
  expect(hasTurn()).toBe(true);
  bed.isCut = true;
  return bed;
}

test.each(["a", "b"] as const)("opposite decisions become new conflicts with both versions, when %s tells first", async (next) => {
  const bed = await quarrel(next);
  const winners = await bed.files();
  for (const site of bed.sites) await bed.decide(site, "mine");
  const losers = await bed.files(bed.a);
  for (const site of bed.sites) site.restart();
  await bed.change(bed.a, script());
  expect(await bed.files()).toEqual(losers);
  expect((await bed.listed(bed.b)).join().replace("h2", "h")).toBe(
    "attributes /x theirs,content /f theirs late,content /h theirs late,moved /m1 theirs,name /gone theirs older,name /new theirs late",
  );
  bed.isCut = true;
  await bed.decide(bed.a, "theirs");
  await bed.decide(bed.b, "mine");
  await bed.change(bed.a, script());
  expect(await bed.files()).toEqual(winners);
  for (const site of bed.sites)
    expect((await bed.read(site, ".cfs-conflicts")).map(({ path }) => path).sort()).toEqual(["", "/pair", "/pair.decided"]);
});

test.each([
  ["a", "before"],
  ["a", "after"],
  ["b", "before"],
  ["b", "after"],
] as const)("when %s tells first, an unsent write to the winner %s a decision for the loser is kept", async (next, when) => {
  const bed = await quarrel(next);
  const names = ["f", "h", "new", "gone"];
  if (when === "after") await bed.decide(bed.a, "mine");
  await bed.on(bed.b, script(...names.map((name) => `append ${name} +${name}`)));
  if (when === "before") await bed.decide(bed.a, "mine");
  await bed.change(bed.a, script());
  const all = [Object.values(await bed.files()), await bed.listed(bed.a)].join();
  for (const text of ["late+f", "late+h", "late+new", "older+gone"]) expect(all).toContain(text);
  expect(all.match(/early/g)?.length).toBeGreaterThanOrEqual(3);
});

test("a decision for the loser spares what was written after the conflict", async () => {
  const bed = await Bed.with("write f old", "write gone old");
  const { a, b } = bed;
  await bed.apart(a, ["write f early", "write new early", "remove gone"], ["write f late", "write new late", "append gone er"]);
  await bed.change(b, script("append f r", "rename new moved", "write new else", "append gone !"));
  const conflicts = await bed.conflicts(a);
  for (const { id } of conflicts) await expect(bed.finish(replicaOf(a).resolve(id, "mine"))).rejects.toThrow("has changed since");
  expect(await bed.files(a)).toEqual({ "p/f": "later", "p/moved": "late", "p/new": "else", "p/gone": "older!" });
  await bed.change(a, script("rename f f2", "remove new", "remove gone"));
  for (const { id } of conflicts) await bed.finish(replicaOf(a).resolve(id, "mine"));
  expect(await bed.files(a)).toEqual({ "p/f": "early", "p/f2": "later", "p/moved": "late", "p/new": "early" });
});

test.each(["a", "b"] as const)("directories merge, come back and close no loop when %s is first", async (name) => {
  const bed = await Bed.with("mkdir x", "mkdir y", "mkdir d", "write d/old 1", "write f 1");
  await bed.apart(
    bed[name],
    ["rename x y/x", "remove d/old", "remove d", "mkdir n", "write n/1 1", "write n/same s", "rename f g"],
    ["rename y x/y", "write d/new 2", "mkdir n", "write n/2 2", "write n/same s", "append f 2"],
  );
  const others = { "p/d/new": "2", "p/n/1": "1", "p/n/2": "2", "p/n/same": "s", "p/g": "12" };
  expect([
    { ...others, "p/x/y/": "" },
    { ...others, "p/y/x/": "" },
  ]).toContainEqual(await bed.files());
  expect((await bed.conflicts(bed.a)).map(({ kind }) => kind).sort()).toEqual(["moved", "removed"]);
});

test("a quota or a seal holds back only its files, tears none, and loses nothing", async () => {
  const bed = await Bed.with("write grows small", "write sealed 1");
  const { a, b } = bed;
  const seal =
    (flags: number): Work =>
    async (shell) =>
      shell.vfs.setFlags((await shell.stat("p/sealed")).ino, flags, superuser);
  await bed.setQuota(b, 1.5 * mebibyte, 0);
  await bed.pass(2);
  const { snapshot } = replicaOf(b).status();
  bed.isCut = true;
  for (const work of [bed.fill("grows", 0, 2 * mebibyte), bed.fill("large", 0, 2 * mebibyte), script("write fits 1")])
    await bed.on(a, work);
  await bed.pass(2);
  expect(replicaOf(a).status().lagBytes).toBeGreaterThanOrEqual(4 * mebibyte);
  expect(replicaOf(a).status().lagMs).toBeGreaterThan(1_500);
  bed.isCut = false;
  await bed.until(() => replicaOf(a).status().peerProblem?.code === "QUOTA", "the error");
  expect(replicaOf(a).status().peerProblem?.text).toContain("the quota of /p is used up");
  await bed.pass(0.5);
  expect(await bed.files()).toEqual({ "p/grows": "small", "p/fits": "1", "p/sealed": "1" });
  expect(replicaOf(b).status()).toMatchObject({ isInSync: false, snapshot });
  await bed.on(b, seal(inodeFlag.appendOnly));
  await bed.on(a, script("write sealed 2"));
  await bed.setQuota(b, 2 ** 40, 0);
  await bed.until(() => replicaOf(b).status().problem?.text.startsWith("/sealed: it is immutable") === true, "the error");
  await bed.on(a, script("write later 1"));
  expect(await bed.verify()).toMatchObject({
    wasInSync: false,
    differences: expect.arrayContaining([{ path: "/sealed", what: "content" }]) as unknown,
  });
  await bed.change(b, seal(0));
  expect(await bed.listed(a)).toEqual([]);
});

test("a one-way copy undoes its own changes and keeps them, until both sites are promoted", async () => {
  const bed = await Bed.booted();
  const { a, b } = bed;
  bed.connect(true);
  await bed.change(a, script("write f 1", "write g 1"));
  await bed.change(b, script("write f own", "write new own", "remove g"));
  expect(await bed.files()).toEqual({ "p/f": "1", "p/g": "1" });
  expect(await bed.listed(b)).toEqual(["one-way /f theirs own", "one-way /new theirs own"]);
  const promote = (site: SimSite): void => {
    site.settings = { ...site.settings, role: "both" };
    site.restart();
  };
  promote(b);
  await bed.on(b, script("write f promoted"));
  await bed.until(() => replicaOf(a).status().peerRole === "both", "the news");
  promote(a);
  await bed.change(a, script("write g unsent"));
  expect(await bed.files(a)).toEqual({ "p/f": "promoted", "p/g": "unsent" });
});

test("without their snapshot, the sites compare everything, and send no equal file again", async () => {
  const bed = await Bed.with("write f 1");
  const { a, b } = bed;
  await bed.change(a, bed.fill("big", 0, mebibyte));
  bed.isCut = true;
  await bed.finish(b.engine.snapshots.remove(replicaOf(b).status().snapshot as Name));
  await bed.apart(a, ["write f 2"], ["write g 3"]);
  expect(await bed.files()).toMatchObject({ "p/f": "2", "p/g": "3" });
  expect(a.sentBytes + b.sentBytes).toBeLessThan(mebibyte + 100);
});

test("a large file goes on behind a kill, and shows no half version", async () => {
  const bed = await Bed.with();
  const { a, b } = bed;
  bed.bytesPerSec = mebibyte;
  const sizeBytes = 10 * mebibyte;
  for (const isNew of [true, false]) {
    const shown = async (): Promise<unknown> => (await bed.read(b)).find(({ path }) => path === "/big")?.line;
    const [before, { receivedBytes }] = [await shown(), replicaOf(b).status()];
    bed.isCut = true;
    await bed.on(a, bed.fill("big", 0, sizeBytes));
    bed.isCut = false;
    await bed.until(() => replicaOf(b).status().receivedBytes > receivedBytes + 0.8 * sizeBytes, "most bytes");
    b.restart();
    expect([await shown(), before === undefined]).toEqual([before, isNew]);
    await bed.change(a, script());
    expect(replicaOf(b).status().receivedBytes).toBeLessThan(0.7 * sizeBytes);
  }
});

test("many small files need few round trips", async () => {
  const bed = await Bed.booted();
  await bed.on(bed.a, script("mkdir d", ...Array.from({ length: 1_200 }, (_, at) => `write ${at < 100 ? "" : "d/"}${at} ${at}`)));
  let replyCount = 0;
  bed.onReply = (reply) => ((replyCount += Number(replicaOf(bed.b).status().phase === "receiving")), reply);
  bed.connect();
  await bed.settle();
  expect(replyCount).toBeLessThan(20);
  expect(bed.b.answeredBytes).toBeLessThan(1_200 * 16);
  expect(await bed.verify()).toMatchObject({ entryCount: 1_201, differenceCount: 0 });
});

test("a shared root keeps the folders of the replica to itself", async () => {
  const bed = await Bed.booted();
  for (const site of bed.sites) site.settings = { ...site.settings, root: rootInode };
  bed.connect();
  await bed.apart(bed.a, ["write f 1"], ["write f 2"]);
  expect(await bed.listed(bed.b)).toEqual(["name /p/f mine 1"]);
  const clock = { monotonicMs: () => 0, wallTime: () => ({ sec: 0, nsec: 0 }), after: () => () => undefined };
  const ask = new Peer({ ask: (request) => replicaOf(bed.a).answer(request), clock }).asker({ era: 0, round: 0 }, signal, false);
  for (const [name, error] of [
    [".cfs-sites", "no such directory"],
    [".cfs-conflicts", "no such directory"],
    ["..", "a wrong name"],
  ])
    await expect(bed.finish(ask<"list">({ type: "list", names: [name as Name], after: 0 }))).rejects.toThrow(error);
});

test("a round that names inodes outside neither changes nor fetches them", async () => {
  const bed = await Bed.with("mkdir d", "write f 1");
  const { a, b } = bed;
  await bed.on(b, (shell) => shell.write("out/secret", "secret"));
  const inoOf = async (site: SimSite, path: string) => (await bed.on(site, (shell) => shell.stat(path))).ino;
  const [parent, ino] = [await inoOf(b, "out"), await inoOf(b, "out/secret")];
  const wrong = [
    { type: "pair", ino: await inoOf(a, "p/d"), yours: parent },
    { type: "pair", ino: await inoOf(a, "p/f"), yours: ino },
    { type: "missed", parent, name: "secret" as Name, ino, wasRemoved: false },
    { type: "drop", parent: await inoOf(a, "p/d"), name: "secret" as Name },
  ] as const;
  let isSent = false;
  bed.onReply = (reply) => {
    const page = !isSent && Buffer.from(reply).includes("fresh") ? decode(replyShapes.page, reply) : null;
    if (page?.type !== "value") return reply;
    isSent = true;
    return encode(replyShapes.page, { type: "value", value: encode(pageShape, [...wrong, ...decode(pageShape, page.value)]) });
  };
  await bed.on(a, script("write d/fresh 2", "write f 2"));
  await bed.settle();
  expect([isSent, b.sentBytes, await bed.on(b, (shell) => shell.tree("out"))]).toEqual([true, 0, { "out/secret": "secret" }]);
});

test("behind a refresh, the status knows a change of either site", async () => {
  const bed = await Bed.with();
  for (const site of bed.sites) {
    await bed.on(site, script(`write ${site.name} 1`));
    await bed.finish(replicaOf(bed.a).refresh());
    expect(replicaOf(bed.a).status().isInSync).toBe(false);
    await bed.settle();
  }
});

test("a full site says so, keeps its old versions, and goes on when it has space", async () => {
  const bed = await Bed.with("write f old");
  const { a, b } = bed;
  for (const server of b.servers.list) server.freeBytes = 0;
  await bed.pass(15);
  for (const name of ["f", "g"]) await bed.on(a, bed.fill(name, 0, mebibyte));
  await bed.until(() => replicaOf(a).status().peerProblem?.code === "NO_SPACE", "the error");
  b.restart();
  await bed.pass(5);
  expect(replicaOf(b).status().problem?.code).toBe("NO_SPACE");
  expect(await bed.files()).toEqual({ "p/f": "old" });
  for (const server of b.servers.list) server.freeBytes = 2 ** 40;
  await bed.change(a, script());
  expect([await bed.listed(a), b.sentBytes]).toEqual([[], 0]);
});

test.each(["a", "b"] as const)("a write on %s stays when each site removes another link of its file", async (name) => {
  const bed = await Bed.with("write f old", "link f g");
  await bed.apart(bed[name], ["write f new", "remove g"], ["remove f"]);
  expect(Object.values(await bed.files())).toEqual(["new"]);
});

test("a write to a file that has lost already is kept, also if the winner arrives late", async () => {
  const bed = await Bed.with("write winner 1");
  const { a, b } = bed;
  [bed.isCut, bed.delayUs] = [true, 100_000];
  await bed.on(a, script("write f early"));
  await bed.pass(0.5);
  await bed.on(b, script("rename winner f", "write f late"));
  bed.isCut = false;
  await bed.until(() => replicaOf(b).status().conflictCount > 0, "the conflict");
  await bed.change(a, script("remove winner", "write f last"));
  expect([Object.values(await bed.files()), await bed.listed(a)].join()).toContain("last");
});

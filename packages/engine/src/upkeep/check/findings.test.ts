/**
 * What a check and a scrub say about fragments: which segment, on which drive, whose bytes, and one
 * line for a drive that is not there.
 */
import { CfsError, rootInode, silentLogger, systemClock } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { fsck } from "./fsck.ts";
import { scrub } from "./scrub.ts";

const never = new AbortController().signal;
const clock = { ...systemClock(), after: (_delayMs: number, callback: () => void) => systemClock().after(1, callback) };

interface Step {
  readonly findings: readonly string[];
}

async function findingsOf(steps: AsyncIterable<Step>): Promise<string[]> {
  const found: string[] = [];
  for await (const { findings } of steps) found.push(...findings);
  return found;
}

test("a wrong header names segment and drive, a missing drive is one line with a count", async () => {
  await using bed = await EngineBed.start();
  const { engine } = bed;
  const { segments } = engine;
  const members = Array.from({ length: 6 }, (_, index) => ({ index, node: 1, driveId: `${index}abcdef0`, path: `/srv/d${index + 1}` }));
  const drives = { members, noteDamage: () => undefined };
  const parts = { engine, drives, clock, logger: silentLogger };
  const ino = await bed.create();
  for (let index = 0; index < 5; index++) await bed.write({ ino, offsetBytes: index * 100_000, lengthBytes: 100_000 });

  const [segment] = await bed.segments();
  const fragment = segment?.places.findIndex(({ drive }) => drive === 2) ?? -1;
  const place = segment?.places[fragment] ?? expect.unreachable("the segment has a fragment on every drive");
  const lost = (await bed.segments()).filter(({ places }) => places.some(({ drive }) => drive === 4)).length;
  await bed.damage(place);
  const isOf = `fragment ${fragment} of segment ${segment?.id} on drive 2abcdef0 (/srv/d3): a fragment header does not begin with its magic`;
  const named = `${isOf}; holds parts of /f3`;
  expect(await findingsOf(fsck(parts, { repair: false }, never))).toEqual([named]);

  segments.removeDrive(4);
  const absent = `drive 4abcdef0 (/srv/d5) is missing, with ${lost} fragments; bring it back (cfs admin drive add DIR), or replace it (cfs admin drive replace)`;
  expect(await findingsOf(fsck(parts, { repair: false }, never))).toEqual([named, absent]);
  const scrubbed = await findingsOf(scrub(parts, { driveId: "", bytesPerSecondMax: 0 }, null, never));
  expect(scrubbed).toEqual([
    absent,
    expect.stringMatching(/^fragment \d of segment \d+ on drive 2abcdef0 \(\/srv\/d3\): .*magic; repaired/),
  ]);
  expect(await findingsOf(fsck(parts, { repair: true }, never))).toEqual([absent]);
});

test("what cannot be repaired says what is missing for that", async () => {
  await using bed = await EngineBed.start();
  const { engine } = bed;
  const drives = { members: [], noteDamage: () => undefined };
  const ino = await bed.create();
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 100_000 });
  const [segment] = await bed.segments();
  for (const place of segment?.places.slice(0, 3) ?? []) await bed.damage(place);
  const parts = { engine, drives, clock, logger: silentLogger };
  const findings = await findingsOf(scrub(parts, { driveId: "", bytesPerSecondMax: 0 }, null, never));
  expect(findings).toHaveLength(3);
  for (const finding of findings)
    expect(finding).toContain("not repaired (segment 4097: only 3 of the 4 fragments that are needed can be read)");
});

test("a check reports the files that a scrub could not repair, although their headers are right", async () => {
  await using bed = await EngineBed.start();
  const parts = { engine: bed.engine, drives: { members: [], noteDamage: () => undefined }, clock, logger: silentLogger };
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 100_000 });
  const [segment] = await bed.segments();
  for (const place of segment?.places.slice(0, 3) ?? []) await bed.damage({ ...place, offsetBytes: place.offsetBytes + 4096 });
  await findingsOf(scrub(parts, { driveId: "", bytesPerSecondMax: 0 }, null, never));
  for (const repair of [false, true, false]) {
    const steps = await Array.fromAsync(fsck(parts, { repair }, never));
    expect(steps.at(-1)).toMatchObject({ problemsFound: 3, problemsRepaired: 0 });
    expect(steps.flatMap(({ findings }) => findings).join()).toContain("holds parts of /f3");
  }
});

test("bytes that only a snapshot has are named by their path in it", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { engine } = bed;
  const parts = { engine, drives: { members: [], noteDamage: () => undefined }, clock, logger: silentLogger };
  const [deleted, overwritten, kept] = [await bed.create(1), await bed.create(1), await bed.create(1)];
  await bed.write(...[deleted, overwritten, kept].map((ino) => ({ ino, offsetBytes: 0, lengthBytes: 100_000 })));
  const [segment = expect.unreachable()] = await bed.segments();
  const inode = (await engine.views.inode(0, deleted)) ?? expect.unreachable();
  const [parent, name] = [inode.home?.parent ?? rootInode, (await engine.views.nameInHome(0, inode)) ?? expect.unreachable()];
  const snapshot = (text: string) =>
    engine.snapshots.create({ name: text as Name, isScheduled: false }, async () => ({ root: parent, path: "/d1" }));
  await snapshot("old");
  await bed.run({ type: "unlink", parent, name, directory: false, caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } }, 1);
  await bed.write({ ino: overwritten, offsetBytes: 0, lengthBytes: 100_000 });
  await snapshot("new");
  const files = /; holds parts of \/d1\/\.snapshots\/old\/f\d+, \/d1\/\.snapshots\/old\/f\d+, \/d1\/f\d+$/;
  await bed.damage(segment.places[0] ?? expect.unreachable());
  expect(await findingsOf(fsck(parts, { repair: false }, never))).toEqual([expect.stringMatching(files)]);
  // Now the table of the segment is lost too.
  for (const place of segment.places) await bed.damage(place);
  for (const place of segment.places.slice(2)) engine.segments.removeDrive(place.drive);
  const scrubbed = await findingsOf(scrub(parts, { driveId: "", bytesPerSecondMax: 0 }, null, never));
  expect(scrubbed).toContainEqual(expect.stringMatching(files));
});

test("a scrub that goes on from its cursor reads the rest, and reports the damage from before", async () => {
  await using bed = await EngineBed.start();
  const ino = await bed.create();
  for (let index = 0; index < 5; index++) await bed.write({ ino, offsetBytes: index * 100_000, lengthBytes: 100_000 });
  const [first, , third] = await bed.segments();
  await bed.damage(first?.places[0] ?? expect.unreachable("there are segments"));
  let nowMs = 0;
  const drives = { members: [], noteDamage: () => undefined };
  const parts = { engine: bed.engine, drives, clock: { ...clock, monotonicMs: () => (nowMs += 1_000) }, logger: silentLogger };
  const request = { driveId: "", bytesPerSecondMax: 0 };
  const { segments } = bed.engine;
  const [check, gate] = [segments.checkFragment.bind(segments), Promise.withResolvers<void>()];
  segments.checkFragment = (segment, at) => (segment.id === third?.id ? gate.promise : Promise.resolve()).then(() => check(segment, at));
  for await (const { cursor } of scrub(parts, request, null, never)) {
    if (cursor?.fragmentsChecked !== 12) continue;
    Object.assign(request, { cursor });
    gate.resolve();
    break;
  }
  const last = (await Array.fromAsync(scrub(parts, request, null, never))).at(-1);
  expect(last).toMatchObject({ isDone: true, fragmentsChecked: 30, fragmentsBad: 1, fragmentsRepaired: 1 });
});

test("a scrub counts the fragments of a server that does not answer, unless it is back at the end", async () => {
  await using bed = await EngineBed.start();
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 100_000 });
  const parts = { engine: bed.engine, drives: { members: [], noteDamage: () => undefined }, clock, logger: silentLogger };
  const { segments } = bed.engine;
  const check = segments.checkFragment.bind(segments);
  let failuresLeft = 2;
  segments.checkFragment = (segment, at) =>
    at === 0 && failuresLeft-- > 0 ? Promise.reject(new CfsError("UNREACHABLE", "it is down")) : check(segment, at);
  const run = () => Array.fromAsync(scrub(parts, { driveId: "", bytesPerSecondMax: 0 }, null, never));
  const steps = await run();
  expect(steps.at(-1)).toMatchObject({ fragmentsBad: 1, fragmentsUnreachable: 1, fragmentsRepaired: 0 });
  expect(steps.flatMap(({ findings }) => findings)).toEqual([expect.stringMatching(/does not answer, with 1 fragment; start its server$/)]);
  failuresLeft = 1;
  expect((await run()).at(-1)).toMatchObject({ fragmentsBad: 0, fragmentsUnreachable: 0, fragmentsRepaired: 0 });
});

test("a check that goes on from a cursor skips the segments before it, and finds each problem again", async () => {
  await using bed = await EngineBed.start();
  const parts = { engine: bed.engine, drives: { members: [] }, clock, logger: silentLogger };
  for (let count = 0; count < 40; count++) {
    await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 600_000 });
    await bed.segments();
  }
  const segments = await bed.segments();
  await bed.damage(segments.at(-3)?.places[0] ?? expect.unreachable());
  const { cursor = expect.unreachable() } = (await Array.fromAsync(fsck(parts, { repair: false }, never))).at(-1) ?? {};
  const reads = vi.spyOn(bed.engine.segments, "checkHeader");
  const last = (await Array.fromAsync(fsck(parts, { repair: false, cursor }, never))).at(-1);
  expect(last).toMatchObject({ problemsFound: 1, itemsChecked: segments.length });
  expect(reads.mock.calls.map(([{ id }]) => id)).not.toContain(segments[0]?.id);
});

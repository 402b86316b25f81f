import { CfsError } from "@cfs/core";
import { expect, test, vi } from "vitest";

import { logName } from "./journal-drives.ts";
import type { JournalOptions } from "./journal-options.ts";
import { loadPeriodMs } from "./journal-standbys.ts";
import { appendOne, bedWith, durable, openOn, payloadOf, quiet, replayAll, surgery } from "./testing/journal-bed.ts";

const options = { fileBytes: 256 << 10, standbyBytesMax: 384 << 10, busyFramesMin: 4 };

async function busyJournal(driveCount = 3, more: Partial<JournalOptions> = {}) {
  const bed = await bedWith({ driveCount });
  const journal = await openOn(bed, { ...options, ...more });
  const commit = async (count: number) => {
    for (let done = 0; done < count; done++) await durable(journal, bed, appendOne(journal, 4096).index);
  };
  await quiet();
  await journal.permitOneCopy(true);
  await commit(20);
  const copyCounts = () => journal.files().flatMap(({ firstIndex, driveIds }) => (firstIndex > 0 ? driveIds.length : []));
  const written = bed.drives.find(({ driveId }) => journal.files().at(-1).driveIds[0] === driveId);
  const others = bed.drives.filter((drive) => drive !== written);
  const restart = async (drives = others) => {
    bed.memory.crash();
    return (await replayAll(await openOn(bed, { ...options, acceptMissing: true }, drives))).length;
  };
  return { bed, journal, commit, copyCounts, written, others, restart };
}

test.each([1, 3])("on %d drives, a commit writes one frame and no zeros, on each drive in turn", async (driveCount) => {
  const { bed, journal, commit } = await busyJournal(driveCount);
  const work = async () => {
    for (let round = 0; round < 30; round++) await commit(10).then(() => journal.retire(journal.durableIndex, () => false));
  };
  await work();
  const writes = vi.spyOn(bed.io, "write");
  await work();
  // Each file of 31 frames also costs six headers, and its first frame goes to all copies.
  expect(writes.mock.calls.reduce((sum, [, [view]]) => sum + view.length, 0) / 300).toBeLessThan(9.5 * 1024);
  for (const { path } of bed.drives) expect(writes.mock.calls.filter(([file]) => file.path.startsWith(path)).length).toBeGreaterThan(90);
  bed.memory.crash();
  expect((await openOn(bed, { ...options, appliedIndex: 620 })).lastIndex).toBe(620);
});

test("after a crash, no start goes on without the written copy, and one with it fills the others", async () => {
  const { bed, copyCounts, restart } = await busyJournal();
  expect(copyCounts()).toEqual([1]);
  await expect(restart()).rejects.toThrow("the only copy of its last writes is missing");
  await expect(restart()).rejects.toThrow("the only copy of its last writes is missing");
  expect(await restart([...bed.drives])).toBe(20);
  expect(await restart()).toBe(20);
});

test("read errors of the written copy do not pass for the end of the log", async () => {
  const { bed, written, restart } = await busyJournal();
  const read = bed.io.read.bind(bed.io);
  const reads = vi.spyOn(bed.io, "read").mockImplementation(async (file, target, at) => {
    if (file.path.startsWith(written.path) && at + target.length > 100 << 10) throw new CfsError("IO", "bad sector");
    return read(file, target, at);
  });
  await expect(restart([...bed.drives])).rejects.toThrow("the only copy of its last writes is unreadable");
  reads.mockRestore();
  expect(await restart([...bed.drives])).toBe(20);
});

test("the damaged header of a file with one copy stops only a start that needs the file", async () => {
  const { bed, journal, commit, written } = await busyJournal();
  const fileId = journal.space.currentFileId;
  await commit(20);
  await journal.retire(40, () => true);
  await journal.close();
  await surgery(bed, `${written.path}/journal/${logName(fileId)}`, (bytes) => bytes.fill(1, 20, 30));
  await expect(openOn(bed, options)).rejects.toThrow("is damaged in every copy");
  expect((await openOn(bed, { ...options, appliedIndex: 35 })).lastIndex).toBe(40);
  expect(await bed.io.list(`${written.path}/journal`)).toContain(logName(fileId));
});

test.each(["quiet", "a stop", "no permission", "a removal"])("all copies are whole after %s", async (event) => {
  const { bed, journal, restart } = await busyJournal();
  if (event === "quiet") for (let period = 0; period < 2; period++) bed.clock.advance(loadPeriodMs);
  else if (event === "a stop") await journal.close();
  else await (event === "a removal" ? journal.protect() : journal.permitOneCopy(false));
  await quiet();
  expect(journal.statistics.standbyBytes).toBe(0);
  expect(await restart()).toBe(20);
});

test.each(["IO", "slow"] as const)("a written drive that is %s costs no record", async (fail) => {
  const { bed, journal, written, restart } = await busyJournal();
  bed.io.setRules([{ on: "any", path: `${written.path}/**`, fail, delayMs: 1e9 }]);
  appendOne(journal, 4096);
  for (let second = 0; second < 7; second++) await quiet().then(() => bed.clock.advance(1000));
  expect([journal.durableIndex, bed.broken, bed.failed]).toEqual([21, null, [written.path]]);
  expect(await restart()).toBe(21);
});

test("standbys on full drives stay marked when the journal closes", async () => {
  const { bed, journal, others, restart } = await busyJournal();
  bed.io.setRules(others.map(({ path }) => ({ on: "write", path: `${path}/**`, fail: "NO_SPACE", nth: 1 })));
  await journal.close();
  await expect(restart()).rejects.toThrow("the only copy of its last writes is missing");
});

test("files that stay needed get all copies, so memory has a bound", async () => {
  const { journal, commit, copyCounts } = await busyJournal();
  await commit(60);
  expect(journal.statistics.standbyBytes).toBeLessThanOrEqual(options.standbyBytesMax);
  expect(copyCounts()).toEqual([3, 3, 1]);
});

test("a journal without memory for it writes all copies", async () => {
  expect((await busyJournal(3, { standbyBytesMax: 0 })).copyCounts()).toEqual([3]);
});

test.each([false, true])("a file with only payloads keeps one copy until the permission ends; lost meanwhile: %s", async (isLost) => {
  const { bed, journal, commit, copyCounts, written } = await busyJournal();
  const { fileId, recordOffsetBytes } = appendOne(journal, 4096);
  await commit(20);
  await journal.retire(journal.durableIndex, () => true);
  expect([journal.oldStandbyIds, copyCounts()]).toEqual([[], [1, 1]]);
  const protecting = journal.permitOneCopy(false);
  if (!isLost) await protecting;
  journal.dropDrive(written.driveId, new CfsError("IO", "pulled"));
  await protecting;
  await commit(1);
  const read = await journal.readPayload(fileId, recordOffsetBytes).catch((reason: unknown) => CfsError.from(reason).code);
  expect([read, bed.broken]).toEqual([isLost ? "CORRUPT" : payloadOf(21, 4096), null]);
});

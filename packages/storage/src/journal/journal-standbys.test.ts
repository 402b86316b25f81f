/** The files that release 0.4.0 has left with standbys. test/releases has real ones. */
import { CfsError } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { expect, test, vi } from "vitest";

import { logName } from "./journal-drives.ts";
import type { JournalDrive } from "./journal-drives.ts";
import { decodeHeader, encodeHeader } from "./journal-format.ts";
import type { RecordPlace } from "./journal-info.ts";
import { appendOne, bedWith, durable, openOn, payloadOf, quiet, replayAll, surgery } from "./testing/journal-bed.ts";

const options = { fileBytes: 256 << 10 };

/** After a crash under load. Of two files, only the first drive has more than the first frame. */
async function crashedJournal() {
  const bed = await bedWith();
  const journal = await openOn(bed, options);
  await quiet();
  const places: RecordPlace[] = [];
  for (let count = 0; count < 40; count++) await durable(journal, bed, places.push(appendOne(journal, 4096)));
  const [written, ...others] = bed.drives;
  const paths = ({ path }) => journal.files().map(({ fileId }) => `${path}/journal/${logName(fileId)}`);
  bed.memory.crash();
  for (const drive of bed.drives)
    for (const path of paths(drive))
      await surgery(bed, path, (bytes) => {
        const members = bed.drives.map(({ driveId }) => driveId);
        bytes.set(encodeHeader({ ...decodeHeader(bytes, crc32c), members, generation: 2, hasStandbys: true }, crc32c));
        if (drive !== written) bytes.fill(0, 3 * 4096);
      });
  const restart = (drives: readonly JournalDrive[], appliedIndex = 0) => {
    bed.memory.crash();
    return openOn(bed, { ...options, acceptMissing: true, appliedIndex }, drives);
  };
  return { bed, places, written, others, restart };
}

test("no start goes on without the written copy, and one with it fills the others", async () => {
  const { bed, others, restart } = await crashedJournal();
  for (let count = 0; count < 2; count++) await expect(restart(others)).rejects.toThrow("the only copy of its last writes is missing");
  const first = await restart(bed.drives);
  expect([(await replayAll(first)).length, first.copiesAtStart]).toEqual([40, 1]);
  expect(await replayAll(await restart(others.slice(1)))).toHaveLength(40);
});

test("read errors of the written copy do not pass for the end of the log", async () => {
  const { bed, written, restart } = await crashedJournal();
  const read = bed.io.read.bind(bed.io);
  const reads = vi.spyOn(bed.io, "read").mockImplementation(async (file, target, at) => {
    if (file.path.startsWith(written.path) && at + target.length > 50 << 10) throw new CfsError("IO", "bad sector");
    return read(file, target, at);
  });
  await expect(restart(bed.drives)).rejects.toThrow("the only copy of its last writes is unreadable");
  reads.mockRestore();
  expect(await replayAll(await restart(bed.drives))).toHaveLength(40);
});

test.each(["standbys", "no other copy"])("a file with only payloads and %s gets all copies again", async (kind) => {
  const { bed, places, others, restart } = await crashedJournal();
  const { index, fileId, recordOffsetBytes } = places[10] ?? expect.unreachable();
  if (kind !== "standbys") for (const { path } of others) await bed.io.unlink(`${path}/journal/${logName(fileId)}`);
  expect(await (await restart(bed.drives, 38)).protect()).toBeGreaterThan(0);
  expect(await (await restart(others.slice(1), 38)).readPayload(fileId, recordOffsetBytes)).toEqual(payloadOf(index, 4096));
});

test("the damaged header of a file with one copy stops only a start that needs the file", async () => {
  const { bed, places, written, others, restart } = await crashedJournal();
  const name = logName(places[0].fileId);
  for (const { path } of others) await bed.io.unlink(`${path}/journal/${name}`);
  for (const { path } of others) await bed.io.syncDirectory(`${path}/journal`);
  await surgery(bed, `${written.path}/journal/${name}`, (bytes) => bytes.fill(1, 20, 30));
  await expect(restart(bed.drives)).rejects.toMatchObject({ code: "CORRUPT" });
  expect((await restart(bed.drives, 38)).lastIndex).toBe(40);
  expect(await bed.io.list(`${written.path}/journal`)).toContain(name);
});

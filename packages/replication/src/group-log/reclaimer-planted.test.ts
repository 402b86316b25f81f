/** Each planted bug would delete a file that is needed. An assertion stops it before that. */
import { Journal, MemoryIo, seededRandom } from "@cfs/storage";
import { afterEach, expect, test, vi } from "vitest";
import { appended, created, openLog, snapshotOf } from "../testing/log-bed.ts";
import { PayloadFiles } from "./payload-files.ts";
import { Relocation } from "./relocation.ts";

afterEach(() => void vi.restoreAllMocks());

const bugs = [
  { name: "no entry needs a payload in it", plant: () => vi.spyOn(PayloadFiles.prototype, "isFileNeeded").mockReturnValue(false) },
  { name: "no log needs it", plant: () => vi.spyOn(Relocation.prototype, "step").mockReturnValue(true) },
  {
    name: "no start reads it",
    plant: () =>
      vi.spyOn(Journal.prototype, "setBegin").mockImplementation(function (this: Journal, index) {
        vi.restoreAllMocks();
        this.setBegin(index);
        // The record that names the new begin is never written.
        vi.spyOn(this, "append").mockReturnValueOnce(null);
      }),
  },
];

test.each(bugs)("a journal file goes only when $name", async ({ name, plant }) => {
  const io = new MemoryIo({ random: seededRandom(1) });
  const log = await openLog(io);
  await log.append([created(1), created(2)]);
  for (let index = 1; index <= 20; index++) await log.append([appended(1, 1, index, 1, { payloadBytes: 5_000 })]);
  const { fileId } = log.groups.get(1).payloads.get(1);
  if (name === "no log needs it") await log.compact(1, snapshotOf("compacted", 19, 1).meta);
  await log.append([appended(1, 1, 21, 1)]);
  plant();
  await expect(log.reclaim(() => false)).rejects.toThrow(name);
  expect(log.files().map((file) => file.fileId)).toContain(fileId);
});

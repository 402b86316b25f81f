/** When statfs asks the server. */
import { expect, test, vi } from "vitest";
import { Mounted } from "./fixture.ts";

test("statfs asks again after a change of this mount, after a second, and after an error", async () => {
  const at = new Mounted();
  const ask = vi.spyOn(at.remote, "statistics");
  const fileCount = (): Promise<number> => at.vfs.statistics().then(({ files, filesFree }) => files - filesFree);
  expect([await fileCount(), await fileCount(), ask.mock.calls.length]).toEqual([1, 1, 1]);
  await at.make("file");
  expect([await fileCount(), await fileCount(), ask.mock.calls.length]).toEqual([2, 2, 2]);
  at.clock.advance(1_000);
  ask.mockRejectedValueOnce(new Error("no answer"));
  await expect(fileCount()).rejects.toThrow("no answer");
  expect([await fileCount(), ask.mock.calls.length]).toEqual([2, 4]);
});

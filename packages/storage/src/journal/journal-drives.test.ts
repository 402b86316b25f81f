/** A drive that joins a journal which is at work. */
import { expect, test } from "vitest";
import type { Io } from "../device/io.ts";
import { JournalDrives } from "./journal-drives.ts";

test("no file is begun on a new drive before its leftovers are deleted", async () => {
  const calls: string[] = [];
  const note = (call: string, result?: unknown) => async (): Promise<unknown> => (calls.push(call), result);
  const io = {
    makeDirectory: note("makeDirectory"),
    syncDirectory: note("syncDirectory"),
    list: note("list", ["filling-0123abcd.tmp"]),
    unlink: note("unlink"),
    freeBytes: note("freeBytes", 0),
  };
  const drives = new JournalDrives(io as unknown as Io, undefined as never, { fileBytes: 8192 });
  const adding = drives.add({ driveId: "a", path: "/a" });
  for (const state of drives.states)
    await expect(drives.create(state, 1, new Uint8Array(), { sizeBytes: 8192, hasZeros: true })).rejects.toThrow("bytes free");
  await adding;
  expect(calls.slice(-2)).toEqual(["unlink", "freeBytes"]);
});

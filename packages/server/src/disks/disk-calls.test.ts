import type { LocatedDrive } from "@cfs/api";
import { expect, test } from "vitest";
import { driveNamed, neighboursOf } from "./disk-calls.ts";

function drive(driveId: string, path: string, state: string, serials: string[], host = "n1"): LocatedDrive {
  return { driveId, path, state, node: 1, host, disks: serials.map((serial) => ({ serial, port: "", device: serial })) } as never;
}

const all = [drive("aaaa", "/a", "ok", ["S1", "S2"]), drive("bbbb", "/b", "ok", ["S2"]), drive("cccc", "/a", "removed", ["S3"])];

test("a drive is found by id, directory or serial number, also after it has left", () => {
  expect(["/a", " s1", "S3", "cccc"].map((word) => driveNamed(all, word).driveId)).toEqual(["aaaa", "aaaa", "cccc", "cccc"]);
  expect(["S1", "S2"].map((word) => neighboursOf(driveNamed(all, word), all))).toEqual([[], [all[1]]]);
  expect(() => driveNamed([...all, drive("dddd", "/d", "ok", ["S1"], "n2")], "S1")).toThrow("several disks");
});

import { CfsError } from "@cfs/core";
import { expect, test, vi } from "vitest";
import type { FragmentDrive } from "./fragment-drive.ts";
import { StoreDrives } from "./store-drives.ts";

test("a fragment whose node is lost while it frees it is freed when the node is back", async () => {
  const free = vi.fn<FragmentDrive["free"]>().mockRejectedValueOnce(new CfsError("UNREACHABLE", "the connection broke"));
  const drives = new StoreDrives();
  drives.addDrive({ index: 0, node: 2, presence: "here", free } as unknown as FragmentDrive);
  drives.setTable([{ index: 0, node: 2, isLeaving: false, isExpected: true }]);
  const place = { drive: 0, container: 1, offsetBytes: 4096 };
  await expect(drives.free(place, 4096, 7)).rejects.toThrow("broke");
  free.mockClear();
  await drives.freeOwed(0);
  await drives.freeOwed(0);
  expect(free.mock.calls).toEqual([[place, 8192, undefined]]);
});

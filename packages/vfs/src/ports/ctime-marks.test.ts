import { touchShared } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { expect, test } from "vitest";
import { markedTime, markOf } from "./ctime-marks.ts";

test.each(["seen", "busy", "done"] as const)("a shared write with an earlier time ends the mark %s", (mark) => {
  const { sec, nsec } = markedTime(5_999, mark);
  const inode = { ctimeSec: sec, ctimeNsec: nsec } as Inode;
  touchShared(inode, { time: { sec, nsec: 0 } });
  expect([inode.ctimeSec, markOf(inode.ctimeNsec)]).toEqual([6, null]);
});

import type { Drive, StatusReply } from "@cfs/api";
import { expect, test } from "vitest";
import { memoryUi } from "../testing.ts";
import { printDrives, printServerLine } from "./server-status.ts";

const drive: Drive = {
  driveId: "3f2a91bc".repeat(4),
  path: "/srv/d1",
  state: "DRIVE_ONLINE",
  capacityBytes: 100 * 2 ** 30,
  usedBytes: 25 * 2 ** 30,
  reservedBytes: 2 ** 30,
  readErrors: 1,
  writeErrors: 2,
  checksumErrors: 3,
  reason: "",
  node: 2,
  fragmentBytes: 0,
  driveClass: "ssd",
};

test("a drive that cannot be measured is not shown as empty, and names cannot move the cursor", () => {
  const memory = memoryUi({});
  const missing = {
    ...drive,
    state: "DRIVE_MISSING",
    path: "/srv/d\n2",
    capacityBytes: 0,
    usedBytes: 0,
    reason: "it was not there",
  } as const;
  printDrives([drive, missing], memory.ui);
  expect(memory.outText().split("\n")).toEqual([
    "node  drive     state    class  data   fs used  fs size  errors  path",
    "   2  3f2a91bc  ok       ssd     0 B  25.0 GiB  100 GiB       6  /srv/d1",
    "   2  3f2a91bc  missing  ssd     0 B         ?        ?       6  /srv/d\\n2  it was not there",
    "",
  ]);
});

test("the status of a server from before clusters is shown", () => {
  const memory = memoryUi({});
  const details = {
    health: { level: "ok", notes: [] },
    recode: { waiting: 7, recoded: 0, bytes: 0 },
    repair: { homeless: 0 },
    journal: { durableIndex: 1 },
  };
  const status = { details, drives: [drive], warnings: [], verdict: null, usedBytes: 1, availableBytes: 1, connections: 0, uptimeMs: 1000 };
  printServerLine("127.0.0.1:9400", status as unknown as StatusReply, memory.ui);
  expect(memory.outText()).toContain("7 segments to re-encode");
});

test("one segment is singular", () => {
  const memory = memoryUi({});
  const details = { health: { level: "ok", notes: [] }, recode: { waiting: 1, recoded: 0, bytes: 0 }, repair: {}, journal: {} };
  const status = { details, drives: [drive], warnings: [], verdict: null, usedBytes: 1, availableBytes: 1, connections: 0, uptimeMs: 1000 };
  printServerLine("127.0.0.1:9400", status as unknown as StatusReply, memory.ui);
  expect(memory.outText()).toContain("1 segment to re-encode");
});

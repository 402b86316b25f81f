import { Serial, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { ClusterDrives } from "./cluster-drives.ts";
import type { ClusterDrivesParts } from "./cluster-drives.ts";

const nothing = (): undefined => undefined;

test.each([
  [{ unreadableBytes: 0, doubtfulBytes: 0 }, "removed"],
  [{ unreadableBytes: 1, doubtfulBytes: 0 }, "draining"],
  [{ unreadableBytes: 0, doubtfulBytes: 1 }, "draining"],
  [{ unreadableBytes: 0, doubtfulBytes: 0, problemCount: 1 }, "draining"],
])("with %o, a missing drive that is replaced is %s", async (risks, wanted) => {
  const [missing, added] = [0, 1].map((index) => ({ index, id: `${index}`.repeat(32), node: 1, state: "ok" }));
  const census = { ...risks, loadOf: () => ({ fragments: 1, bytes: 1 }) };
  const drives = new ClusterDrives({
    engine: {
      table: { records: [missing, added], nodes: [], follow: nothing },
      segments: { isHere: (index: number) => index === added.index },
      overview: { census, current: () => census, damage: { problemCount: 0, ...risks } },
      capacity: { report: { drives: [] }, refresh: nothing },
    },
    self: 1,
    driveSet: { add: () => ({ driveId: added.id }) },
    reports: { nodes: [1], of: nothing, ask: nothing },
    book: {
      enterDrive: () => added,
      changeClasses: nothing,
      setDriveState: (_: number, state: string) => Object.assign(missing, { state }),
    },
    isUp: () => true,
    turns: new Serial(),
    clock: new ManualClock(),
    logger: silentLogger,
  } as unknown as ClusterDrivesParts);
  await drives.replace(missing.id, "/new");
  await drives.close();
  expect(missing.state).toBe(wanted);
});

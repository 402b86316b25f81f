/** The admin calls about snapshots, on the coordinator. */
import type { SnapshotInfo } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, snapshotName, UsageError } from "@cfs/core";
import type { Name } from "@cfs/core";
import { directoryAt, shownName } from "@cfs/engine";
import type { Engine } from "@cfs/engine";
import type { Snapshot } from "@cfs/namespace";
import type { TierHost } from "@cfs/tier";

type SnapshotCalls = Pick<ServingCalls, "snapshotCreate" | "snapshotList" | "snapshotDelete">;

function nameOf(text: string): Name {
  try {
    return snapshotName(text);
  } catch (reason) {
    throw reason instanceof UsageError ? new CfsError("INVALID", reason.message) : reason;
  }
}

export function snapshotInfo({ name, path, timeMs, isScheduled }: Snapshot, ownBytes = 0, bucketOnlyBytes = 0): SnapshotInfo {
  return { name, path: shownName(path), timeMs, isScheduled, ownBytes, bucketOnlyBytes };
}

export function snapshotCalls({ snapshots, views, heldSpace }: Engine, tier: Pick<TierHost, "lead">): SnapshotCalls {
  return {
    snapshotCreate: async (request) => {
      const name = nameOf(request.name);
      await snapshots.directoryNow(request.path);
      const made = await snapshots.create({ name, isScheduled: false }, (cut) => directoryAt(views, cut, request.path));
      const unflushed = made.unflushed.map(({ clientId, host, mountpoint }) => ({ clientId, host, mountpoint }));
      return { snapshot: snapshotInfo(made.snapshot), unflushed };
    },
    snapshotList: async ({ waitMs }) => {
      const { totalBytes: heldBytes, ownBytes, isCurrent } = await heldSpace.everywhere(waitMs);
      const [own, inBucket] = [new Map(ownBytes), new Map(tier.lead?.snapshotShare.cutBytes)];
      return {
        snapshots: (await snapshots.list()).map((one) => snapshotInfo(one, own.get(one.cut), inBucket.get(one.cut))),
        heldBytes,
        isCurrent,
      };
    },
    snapshotDelete: async ({ name }) => ({ snapshot: snapshotInfo(await snapshots.remove(nameOf(name))) }),
  };
}

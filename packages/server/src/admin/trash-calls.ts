/** The admin calls about the trash, on the coordinator. */
import type { TrashReply } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import type { Policies } from "../policies/policies.ts";
import { recordsAt } from "../policies/policy-paths.ts";

async function turnOff(engine: Ports<"views" | "snapshots" | "trash">, policies: Policies, path: string): Promise<void> {
  // A mount may still hold a rename of the directory.
  await engine.snapshots.flushMounts();
  const meant = await recordsAt(engine, engine.trash.roots, path);
  if (meant.length === 0)
    throw new CfsError("NOT_FOUND", `no trash was set on ${path}`, { details: { next: "see: cfs admin trash show" } });
  for (const directory of meant) await policies.remove("trash", directory);
}

export function trashCalls(
  engine: Ports<"views" | "snapshots" | "trash">,
  policies: Policies,
): Pick<ServingCalls, "trashSet" | "trashShow"> {
  const show = async (): Promise<TrashReply> => ({
    // A deleted directory and its successor both have the setting for a while.
    directories: [...new Map(engine.trash.roots.map((one) => [`${one.keepMs} ${one.path}`, one])).values()].map(
      ({ root, path, keepMs }) => ({
        inode: root,
        path: shownName(path),
        keepMs,
      }),
    ),
    ...(await engine.trash.sums()),
  });
  return {
    trashSet: async ({ path, keepMs }, context) => {
      if (keepMs === 0) await turnOff(engine, policies.as(context), path);
      else await policies.as(context).put("trash", await engine.snapshots.directoryNow(path), { trash: keepMs });
      return show();
    },
    trashShow: show,
  };
}

/** The admin calls about the trash, on the coordinator. */
import type { TrashReply } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { Engine } from "@cfs/engine";

const keepMsMin = 1_000;
const keepMsMax = 3_650 * 86_400_000;

async function turnOn({ snapshots, trash }: Engine, path: string, keepMs: number): Promise<void> {
  if (keepMs < keepMsMin || keepMs > keepMsMax) throw new CfsError("INVALID", "a trash keeps files for one second to 3,650 days");
  const directory = await snapshots.directoryNow(path);
  // A setting with the same path is that of a directory that was deleted or moved. It stays.
  await trash.change((old) => [...old.filter(({ root }) => root !== directory.root), { ...directory, keepMs }]);
}

/** By the directory, or by the path that it had: it may have been moved or deleted. */
async function turnOff({ snapshots, trash }: Engine, path: string): Promise<void> {
  const bytes = Buffer.from(path.replace(/(?<=.)\/+$/, "")).toString("latin1");
  const now = await snapshots.directoryNow(path).catch((reason: unknown) => {
    if (!trash.roots.some((one) => one.path === bytes)) throw reason;
  });
  const isMeant = (one: (typeof trash.roots)[number]): boolean => one.root === now?.root || one.path === bytes;
  if (!trash.roots.some(isMeant))
    throw new CfsError("NOT_FOUND", `no trash was set on ${shownName(bytes)}`, { details: { next: "see: cfs admin trash show" } });
  // What was deleted before the command still goes to the trash.
  await snapshots.flushMounts();
  await trash.whenJudged();
  await trash.change((old) => old.filter((one) => !isMeant(one)));
}

export function trashCalls(engine: Engine): Pick<ServingCalls, "trashSet" | "trashShow"> {
  const show = async (): Promise<TrashReply> => ({
    // A deleted directory and its successor both have the setting for a while.
    directories: [...new Map(engine.trash.roots.map((one) => [`${one.keepMs} ${one.path}`, one])).values()].map(({ path, keepMs }) => ({
      path: shownName(path),
      keepMs,
    })),
    ...(await engine.trash.sums()),
  });
  return {
    trashSet: async ({ path, keepMs }) => {
      await (keepMs === 0 ? turnOff(engine, path) : turnOn(engine, path, keepMs));
      return show();
    },
    trashShow: show,
  };
}

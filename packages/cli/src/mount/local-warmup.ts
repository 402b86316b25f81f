/** What `cfs warmup` asks of a mount: to fill its cache, and to list and remove pins. */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { CfsError, counted, formatBytes, shownText } from "@cfs/core";
import type { CachePin, WarmupProgress, WarmupResult } from "@cfs/mount";
import { callMount } from "@cfs/mount/calls";
import { notInMount, pathInMount } from "../input/cluster-path.ts";
import { fromNodeError } from "../node-error.ts";
import { reportProblems } from "../output/copy-report.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import type { Ended } from "../program.ts";

async function callCache<Result>(local: string, method: string, args: object, ui: Ui): Promise<Result> {
  const found = await pathInMount(local);
  if (found === null) throw notInMount(local);
  using bars = new PhaseBars(ui);
  const listener = { signal: ui.signal, onProgress: (progress: WarmupProgress): void => bars.update(progress) };
  try {
    return await callMount<Result, WarmupProgress>(found.mount, { method, args: { ...args, path: found.path } }, listener);
  } catch (reason) {
    if (!(reason instanceof CfsError) || !reason.text.includes("does not know the command")) throw reason;
    throw new CfsError("NOT_SUPPORTED", `the mount at ${found.mount.mountpoint} runs a release of cfs that has no cache on a local disk`, {
      details: { next: "unmount it, and mount it with this release and --cache-dir DIR" },
    });
  }
}

export async function warmLocally(local: string, isPinned: boolean, ui: Ui, ended: Ended): Promise<void> {
  // The mount would name an inode, and not the path.
  await stat(local).catch((reason: unknown) => {
    throw fromNodeError(reason, local);
  });
  const result = await callCache<WarmupResult>(local, "cacheWarm", { pin: isPinned }, ui).finally(() => {
    if (ui.signal.aborted) ui.note(`only a part is ${isPinned ? "pinned" : "cached"}; the same command goes on with the rest`);
  });
  const { fileCount, cachedBytes, fetchedBytes, tinyCount, problemCount } = result;
  const problems = result.problems.map((problem) => ({ ...problem, path: join(local, problem.path) }));
  reportProblems({ problems: problems.map((problem) => ({ ...problem, path: shownText(problem.path) })), problemCount }, ui, ended);
  ui.result({ ...result, problems, isPinned }, () => {
    ui.print(
      `${isPinned ? "pinned" : "cached"} ${counted(fileCount, "file")} with ${formatBytes(cachedBytes)}; fetched ${formatBytes(fetchedBytes)}`,
    );
    if (tinyCount > 0) ui.print(`left out ${counted(tinyCount, "file")} with up to 4 KiB of data, which a mount keeps in memory`);
  });
}

function pinText({ path, clusterId, isOfOtherCluster }: CachePin): string {
  return shownText(path) + (isOfOtherCluster ? `  (of the cluster ${shownText(clusterId)})` : "");
}

export async function listPins(local: string, ui: Ui): Promise<void> {
  const { pins } = await callCache<{ pins: CachePin[] }>(local, "cachePins", {}, ui);
  ui.result({ pins }, () => ui.printLines(pins.length === 0 ? ["nothing is pinned"] : pins.map(pinText)));
}

export async function unpin(local: string, isAll: boolean, ui: Ui): Promise<void> {
  const { pins } = await callCache<{ pins: CachePin[] }>(local, "cacheUnpin", { all: isAll }, ui);
  ui.result({ unpinned: pins }, () =>
    ui.printLines(pins.length === 0 ? ["nothing is pinned"] : pins.map((pin) => `unpinned ${pinText(pin)}`)),
  );
}

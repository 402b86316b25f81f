/**
 * For a pool that has lost all current content files: this removes the pool and keeps its files.
 *
 * Invariant: no data of a drive is lost. A body without another name gets one first.
 */
import { lstat, mkdir, readdir, rename, rm } from "node:fs/promises";
import { basename } from "node:path";
import { CfsError, type Clock, type Logger } from "@cfs/core";
import { bodiesDirectory } from "../catalog/body.ts";
import { ContentFile } from "../catalog/content-file.ts";
import { type Config, contentPaths } from "../config.ts";
import { removeOwnFiles } from "../drives/own-files.ts";
import { configuredDrives, loadStore, withoutLabel } from "../load-store.ts";
import { lockDrives } from "../pool.ts";
import { refusal } from "../refusal.ts";

async function keepUnnamed(root: string, sec: number): Promise<void> {
  for (const directory of await readdir(`${root}/${bodiesDirectory}`)) {
    for (const name of await readdir(`${root}/${bodiesDirectory}/${directory}`)) {
      const path = `${root}/${bodiesDirectory}/${directory}/${name}`;
      if ((await lstat(path)).nlink > 1) continue;
      await mkdir(`${root}/unnamed-${sec}`, { recursive: true, mode: 0o700 });
      await rename(path, `${root}/unnamed-${sec}/${basename(path)}`);
    }
  }
}

export async function resetPool(config: Config, clock: Clock, logger: Logger, isForced: boolean): Promise<void> {
  using _locks = await lockDrives(config);
  const failure = await loadStore(config, clock, logger).then(() => null, CfsError.from);
  if (failure === null) throw refusal("INVALID", "this pool has not lost its content files", "run the command without --reset");
  if (failure.code !== "CORRUPT") throw failure;
  const drives = await configuredDrives(config);
  if (!isForced && withoutLabel(drives) !== "")
    throw refusal(
      "NO_DEVICE",
      `a reset destroys the parity, and these drives are missing: ${withoutLabel(drives)}`,
      "mount them and try without --reset; if they are lost for good, mount new disks and add --force",
    );
  for (const file of contentPaths(config).map((path) => new ContentFile(path))) {
    await file.scan();
    await (file.isUnknown ? rename(file.path, `${file.path}.unknown`) : rm(file.path, { force: true }));
  }
  for (const { name, path, label } of drives) {
    if (label.kind !== "label") continue;
    if (config.data.has(name)) await keepUnnamed(path, clock.wallTime().sec);
    await (config.data.has(name) ? removeOwnFiles(path) : rm(path));
  }
}

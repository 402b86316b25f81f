/**
 * Whether a server may start without a drive while no operator is there to decide.
 *
 * The journal writes to two drives or more while it has them. So any one drive may be missing,
 * unless it was the last that worked. A note says whether it was (lone-drive-note.ts). Without the
 * note, only an operator can leave a drive out.
 */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { mustHaveHome, readRegistry } from "@cfs/drives";
import type { OpenDrives } from "@cfs/drives";
import { isDeviceMissing } from "@cfs/storage";
import { noteCluster } from "./cluster-note.ts";
import { notedLoneDrive } from "./lone-drive-note.ts";
import type { NodeOptions } from "./node-parts.ts";

type Options = Pick<NodeOptions, "home" | "degraded" | "isUnattended">;

async function missingIds({ list, nodeId }: OpenDrives): Promise<string[]> {
  const registry = await readRegistry(
    list.map(({ path }) => path),
    nodeId,
  );
  const members = registry?.drives.flatMap(({ driveId, state }) => (state === "member" ? driveId : [])) ?? [];
  return members.filter((id) => !list.some(({ driveId }) => driveId === id));
}

/** Call it before the journal or the state is opened. */
export async function mustHaveLastWrites(logger: Logger, { home, degraded, isUnattended }: Options, drives: OpenDrives): Promise<void> {
  mustHaveHome(drives);
  if (isUnattended !== true) return;
  // By this note, a start that fails finds the targets of its notices.
  await noteCluster(logger, home, drives);
  if (degraded) return;
  const refusal = (text: string): CfsError => {
    const next =
      "keep all disks, and mount what is missing; if it is lost forever, give up the writes that only it has: " +
      "start with --degraded, or with `degraded: true` in the configuration, until you have replaced it";
    return new CfsError("NO_DEVICE", text, { details: { next } });
  };
  const [loneId, { list, unusable }] = [await notedLoneDrive(drives), drives];
  if (typeof loneId === "string" && !list.some(({ driveId }) => driveId === loneId))
    throw refusal(`only one drive has the last writes, and it is missing: ${drives.nameOf(loneId)}`);
  if (unusable.length === 0) return;
  const missing = await missingIds(drives);
  // Drives that know nothing of the unusable ones may have left before those came.
  const names = missing.length >= unusable.length ? missing.map((id) => drives.nameOf(id)) : unusable.map(({ path }) => path);
  if (names.length > 1) throw refusal(`${names.length} drives are missing, and only they may have the last writes: ${names.join("; ")}`);
  if (loneId === undefined) throw refusal(`a drive is missing, and nothing shows that the others have the last writes: ${names.join()}`);
}

interface Identity {
  readonly nodeId?: string;
  readonly driveId?: string;
  readonly device?: unknown;
}

/** A directory whose raw device is missing is no drive yet. */
async function identityIn(path: string): Promise<Identity> {
  try {
    const { driveId, ...rest }: Identity = { ...(JSON.parse(await readFile(join(path, "identity.json"), "utf8")) as object) };
    return driveId === undefined || (await isDeviceMissing(rest.device, path)) ? rest : { ...rest, driveId };
  } catch {
    return {};
  }
}

/** Whether each drive of the server is mounted, as far as its drives know. It only reads. */
export async function areDrivesThere(data: readonly string[]): Promise<boolean> {
  const named = await Promise.all(data.map(identityIn));
  const registry = await readRegistry(data, named.find(({ nodeId }) => nodeId !== undefined)?.nodeId ?? "");
  if (registry === null) return named.every(({ driveId }) => driveId !== undefined);
  const members = registry.drives.filter(({ state }) => state === "member");
  const found = [...named, ...(await Promise.all(members.map(({ path }) => identityIn(path))))];
  return members.every(({ driveId }) => found.some((one) => one.driveId === driveId));
}

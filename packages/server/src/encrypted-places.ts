/**
 * What must lie apart from encrypted drives: the master key, and the index of all files.
 *
 * The index has all names, and DuckDB writes it and the results of queries as plain files. It can
 * always be built again, so a server with a key keeps it in memory, unless it is given a place.
 */
import { existsSync, lstatSync, mkdirSync, realpathSync, rmSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { Catalog } from "@cfs/catalog";
import type { IndexOptions } from "@cfs/catalog";
import { CfsError, placeOf, shellWord } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { OpenDrives } from "@cfs/drives";
import { DriveKeys } from "@cfs/storage";
import type { DriveKeysParts, KeySource } from "@cfs/storage";

export interface EncryptionOptions {
  /** Where the master key comes from. Without it the drives are plain. */
  readonly driveKey?: KeySource | undefined;
  /** Without it, the index of all files is off. `isDefault`: nobody has chosen its directory. */
  readonly index?: (IndexOptions & { readonly isDefault?: boolean }) | undefined;
}

const memoryFolder = "/dev/shm";
const othersMayRead = 0o004;

/** Also of a path that does not exist yet. */
function realPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(realPath(dirname(path)), basename(path));
}

function mustBeOutside(data: readonly string[], what: string, path: string): void {
  const isInMount = placeOf(path).mount !== null;
  const drive = isInMount ? undefined : data.find((one) => `${realPath(resolve(path))}/`.startsWith(`${realPath(resolve(one))}/`));
  if (!isInMount && drive === undefined) return;
  const where = isInMount
    ? "inside a cfs mount, which needs the drives"
    : `on the drive ${drive}, where whoever has that drive can read it`;
  throw new CfsError("INVALID", `${what} ${path} is ${where}`, { details: { next: "move it to another disk" } });
}

/** Reads the master key. No drive is touched. */
export async function openDriveKeys(
  parts: DriveKeysParts & { readonly logger: Logger },
  { data, driveKey, index }: EncryptionOptions & { readonly data: readonly string[] },
): Promise<DriveKeys> {
  if (driveKey !== undefined && index !== undefined && index.isDefault !== true) mustBeOutside(data, "the index", index.directory);
  if (driveKey === undefined || !("file" in driveKey)) return DriveKeys.open(parts, driveKey ?? null);
  const { file } = driveKey;
  mustBeOutside(data, "the key file", file);
  const keys = await DriveKeys.open(parts, driveKey);
  const { mode, dev } = statSync(file);
  if ((mode & othersMayRead) !== 0) parts.logger.warn("every user may read the key file", { next: `chmod o-r ${shellWord(file)}` });
  const drive = data.find((path) => existsSync(path) && statSync(path).dev === dev);
  if (drive !== undefined)
    parts.logger.warn("the key file shares a file system with a drive, so that disk gives both away", { file, drive });
  return keys;
}

export function openCatalog(
  stack: AsyncDisposableStack,
  parts: { readonly clock: Clock; readonly logger: Logger },
  drives: OpenDrives,
  { driveKey, index }: EncryptionOptions,
): Catalog {
  const usual = new Catalog(parts, drives, index ?? null);
  if (driveKey === undefined || index?.isDefault !== true) return stack.use(usual);
  const directory = join(memoryFolder, `cfs-index-${drives.nodeId}`);
  // The name is known, and every user may make a directory there.
  const claim = (): void => {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    if (lstatSync(directory).uid !== process.geteuid?.()) throw new CfsError("NOT_PERMITTED", `${directory} belongs to another user`);
  };
  const remove = (path: string): void => {
    try {
      if (placeOf(path).mount === null && lstatSync(path, { throwIfNoEntry: false })?.uid === process.geteuid?.())
        rmSync(path, { recursive: true });
    } catch (reason) {
      parts.logger.warn("an index with plain names was not removed", { path, reason: CfsError.from(reason).text });
    }
  };
  remove(usual.directory);
  stack.defer(() => remove(directory));
  return stack.use(new Catalog(parts, drives, { ...index, directory, claim }));
}

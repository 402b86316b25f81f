/**
 * Whether a path still leads to a drive. After an unmount it is an empty folder of the system disk,
 * and a file that is written there is no copy on the drive, but looks like one.
 */
import { CfsError } from "@cfs/core";
import { textOf } from "@cfs/disks";

interface Place {
  readonly path: string;
  /** Default: any drive. */
  readonly driveId?: string;
}

export async function isInPlace({ driveId = "", path }: Place): Promise<boolean> {
  const identity = await textOf(`${path}/identity.json`);
  return identity !== "" && identity.includes(driveId);
}

/** Before each write by path. */
export async function mustBeInPlace(place: Place): Promise<void> {
  if (!(await isInPlace(place))) throw new CfsError("NO_DEVICE", "the drive has failed, or is no longer mounted there");
}

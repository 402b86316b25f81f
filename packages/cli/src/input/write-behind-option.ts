/** The option of `cfs mount` and `cfs csi node` that trades what a sync promises for speed. */
import { Option } from "commander";

export interface WriteBehindFlags {
  readonly writeBehind?: true;
}

export function writeBehindOption(): Option {
  const text = "close does not wait for the servers, even where sync and umount cannot; only fsync makes changes durable there";
  return new Option("--write-behind", text).env("CFS_MOUNT_WRITE_BEHIND");
}

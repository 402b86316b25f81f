/** Tells from the drives of a node whether it belongs to a cluster, before anything is opened. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { placeOf } from "@cfs/core";

/** The file on each drive that holds what node-secrets.ts describes. */
export const secretsName = "secrets.json";

export function belongToCluster(drives: readonly string[]): boolean {
  // A directory inside a cfs mount is no drive, and a look at it could wait for its server.
  return drives.filter((drive) => placeOf(drive).mount === null).some((directory) => existsSync(join(directory, secretsName)));
}

/** Tells from the drives of a node whether it belongs to a cluster, before anything is opened. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { placeOf } from "@cfs/core";

/** The file on each drive that holds what node-secrets.ts describes. */
export const secretsName = "secrets.json";

function anyHas(drives: readonly string[], name: string): boolean {
  // A directory inside a cfs mount is no drive, and a look at it could wait for its server.
  return drives.filter((drive) => placeOf(drive).mount === null).some((directory) => existsSync(join(directory, name)));
}

export function belongToCluster(drives: readonly string[]): boolean {
  // A start that was stopped while it encrypted the drives has left the file aside.
  return [".", "unconverted.new", "unconverted"].some((folder) => anyHas(drives, join(folder, secretsName)));
}

/** Of a cluster, or of a server that runs alone. */
export function holdFileSystem(drives: readonly string[]): boolean {
  return anyHas(drives, "identity.json");
}

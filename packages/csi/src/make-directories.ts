/** As `mkdir -p`. That of Node never returns where mkdir(2) answers ENOENT, as in /proc. */
import { existsSync, mkdirSync, statSync } from "node:fs";
import { dirname } from "node:path";

/** Only the owner may enter what it makes. */
export function makeDirectories(path: string): void {
  const parent = dirname(path);
  if (parent !== path && !existsSync(parent)) makeDirectories(parent);
  try {
    mkdirSync(path, { mode: 0o700 });
  } catch (reason) {
    if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) throw reason;
  }
}

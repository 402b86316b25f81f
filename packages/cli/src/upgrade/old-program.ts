/** What can be wrong with the program that --old-cfs names, and what to do then. */
import { accessSync, constants, statSync } from "node:fs";
import { CfsError, shellWord } from "@cfs/core";

const howToGet = "make a second clone OLD of cfs, run there: git checkout 6281954 && node scripts/setup.mjs; then use --old-cfs OLD/cfs";

export function mustBeProgram(path: string): void {
  const refusal = (code: "NOT_FOUND" | "INVALID", what: string): CfsError =>
    new CfsError(code, `--old-cfs ${shellWord(path)} ${what}`, { details: { next: howToGet } });
  try {
    accessSync(path, constants.X_OK);
  } catch (reason) {
    throw (reason as NodeJS.ErrnoException).code === "EACCES"
      ? refusal("INVALID", "is not executable")
      : refusal("NOT_FOUND", "does not exist");
  }
  if (!statSync(path).isFile()) throw refusal("INVALID", "is no file");
}

/** `why`: what the old server has said, or how it has ended. */
export function oldServerFailure(why: string): CfsError {
  // That program's own advice would be to run this command.
  if (why.includes("has the old format"))
    return new CfsError("NOT_SUPPORTED", "--old-cfs names a cfs that is too new to read the old drives", { details: { next: howToGet } });
  const next = why.includes("cannot be started")
    ? "it runs as the owner of the old drives; put the old checkout where that user may run it, such as /opt"
    : "stop the old server and its mounts; check that --from names all its drives, and that --old-cfs is the program that wrote them";
  return new CfsError("IO", `the old server did not start: ${why}`, { details: { next } });
}

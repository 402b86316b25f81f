/**
 * The start at a boot, when nobody watches. The units ask for it with CFS_DRIVE_WAIT, because an
 * older release ignores a variable, while it would refuse a flag.
 */
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { ServerOptions } from "@cfs/server";
import { parseDuration, UsageError, within } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";

export interface UnattendedFlags {
  readonly create?: boolean;
  readonly isUnattended?: true;
}

const lookEveryMs = 500;

function driveWaitMs(): number | null {
  const text = process.env["CFS_DRIVE_WAIT"] ?? "";
  try {
    return text === "" ? null : within(parseDuration, "1s", "1h")(text);
  } catch (reason) {
    if (!(reason instanceof UsageError)) throw reason;
    throw new UsageError(`CFS_DRIVE_WAIT: ${reason.message}`);
  }
}

/** `place` must not look at the drives. `run` gets the flags to add, and runs the server. */
export async function startMaybeUnattended(
  { signal, stderr }: Ui,
  place: () => Promise<ServerOptions>,
  run: (flags: UnattendedFlags) => Promise<void>,
): Promise<void> {
  const waitMs = driveWaitMs();
  if (waitMs === null) return run({});
  const options = await place();
  const { areDrivesThere, reportNotRunning } = await import("@cfs/server");
  const endMs = performance.now() + waitMs;
  for (let looks = 0; !(await areDrivesThere(options.data)) && performance.now() < endMs; looks++) {
    if (looks === 0) stderr.write(`waiting up to ${waitMs / 1000} s for a drive that is missing\n`);
    await delay(lookEveryMs);
    if (signal.aborted) return;
  }
  try {
    // Drives that are not mounted look like new ones.
    await run({ create: false, isUnattended: true });
  } catch (reason) {
    if (signal.aborted) throw reason;
    const { text, details } = CfsError.from(reason);
    using _alive = setInterval(() => undefined, 60_000);
    await reportNotRunning(options, { text, next: String(details["next"] ?? "") }, (line) => stderr.write(line), signal);
    throw reason;
  }
}

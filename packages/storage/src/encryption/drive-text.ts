/** For programs beside a server: reads a text file of its drive, which may be encrypted. */
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { systemClock, systemRandom } from "@cfs/core";

import { identityName, readIdentity } from "../device/identity.ts";
import { RingIo } from "../device/ring-io.ts";
import { DriveKeys } from "./drive-keys.ts";
import type { KeySource } from "./master-keys.ts";

/** The result reads the file as it is then, and outlasts rotations. Nothing is written. */
export async function driveTextReader(drive: string, name: string, source: KeySource | null): Promise<() => Promise<string>> {
  const read = (): Promise<string> => readFile(`${drive}/${name}`, "utf8");
  if (!existsSync(`${drive}/${identityName}`)) return read;
  await using io = await RingIo.open({ engine: "threads", threadCount: 1, poolBytes: 4 << 20 });
  const identity = await readIdentity(io, drive);
  if (identity.wraps === undefined) return read;
  const cipher = (await DriveKeys.open({ io, clock: systemClock(), random: systemRandom() }, source)).unlock(drive, identity);
  return async () => cipher.openText(name, await read());
}

/**
 * What `cfs doctor` and `cfs setup` ask before a server runs, answered by the code that the server
 * itself uses. Nothing here writes anything.
 */
import { existsSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { mustBeOutsideCfs, SteadyClock, systemClock, systemRandom } from "@cfs/core";
import { directoryError, mustBeFit, mustBePrivate } from "@cfs/drives";
import { checkNew, readIdentity, RingIo } from "@cfs/storage";
import type { BucketAddress } from "@cfs/tier";

export async function diskAccess(): Promise<Pick<RingIo, "kind" | "description">> {
  await using io = await RingIo.open();
  return { kind: io.kind, description: io.description };
}

/** Throws why a server of a cluster would refuse the directory. */
export async function checkDrive(path: string): Promise<"empty" | "drive"> {
  mustBeOutsideCfs([path]);
  await readdir(path).catch((reason: unknown) => {
    throw directoryError(path, reason);
  });
  await mustBePrivate([path]);
  await mustBeFit([path]);
  await using io = await RingIo.open();
  const isDrive = existsSync(`${path}/identity.json`);
  await (isDrive ? readIdentity(io, path) : checkNew(io, path));
  return isDrive ? "drive" : "empty";
}

/** Throws unless the bucket answers to the credentials of this process. */
export async function greetBucket(address: BucketAddress): Promise<void> {
  const { openBucket } = await import("@cfs/tier/recovery");
  using clock = new SteadyClock(systemClock());
  using bucket = await openBucket({ clock, random: systemRandom() }, address);
  await bucket.greet();
}

/**
 * Opens what the directories of a state store hold and says which copy is the freshest.
 *
 * Invariant: a store is never begun anew where a directory has held, or may hold, something: a copy that is damaged or half filled without a whole
 * one beside it is an error, not an empty store.
 */
import { CfsError } from "@cfs/core";

import type { Engine, EngineMaker, KvSettings, MirroredKvListener } from "./kv-options.ts";
import { repeatLastBatch } from "./last-batch.ts";
import type { Marker } from "./rocks-engine.ts";
import { removeStandby } from "./standby.ts";

export interface Found {
  readonly directory: string;
  /** Null when it could not be opened as it is: it is made anew. */
  readonly engine: Engine | null;
  readonly marker: Marker | null;
}

/** A directory that is damaged is filled again; one that cannot be opened for another reason is no member. */
export async function openAll(
  engines: EngineMaker,
  directories: readonly string[],
  listener: MirroredKvListener,
  options: KvSettings,
): Promise<Found[]> {
  // All at once: each reads its own log and tables, and a start waits for the slowest instead of for all.
  const opened = await Promise.all(directories.map((directory) => openOne(engines, directory, options)));
  const found: Found[] = [];
  let last: CfsError | null = null;
  for (const { directory, engine, marker, error } of opened) {
    if (error === null || error.code === "CORRUPT") found.push({ directory, engine, marker });
    last = error ?? last;
  }
  const refused = opened.find(({ error }) => error?.code === "NOT_SUPPORTED" || error?.code === "BUSY")?.error;
  // A directory that does not answer may have the only copy.
  const mayMissCopy = found.length < opened.length && found.every((one) => one.marker === null);
  if (refused || mayMissCopy || found.every((one) => one.engine === null)) {
    for (const one of found) await one.engine?.close();
    throw refused ?? last ?? new CfsError("IO", "no directory of the state store could be opened");
  }
  for (const { directory, error } of opened) if (error !== null && error.code !== "CORRUPT") listener.onMemberFailed(directory, error);
  return found;
}

async function openOne(engines: EngineMaker, directory: string, options: KvSettings): Promise<Found & { readonly error: CfsError | null }> {
  let engine: Engine | null = null;
  try {
    await removeStandby(directory);
    engine = await engines.open(directory, options);
    return { directory, engine, marker: engine.marker(), error: null };
  } catch (reason) {
    await engine?.close();
    return { directory, engine: null, marker: null, error: CfsError.from(reason) };
  }
}

/** The marker of the freshest whole copy, or that of a store that begins. */
export function freshest(options: KvSettings, found: readonly Found[]): Marker {
  const markers = found.flatMap(({ marker }) => (marker === null ? [] : [marker]));
  const foreign = found.find(({ marker }) => marker !== null && marker.storeId !== options.storeId);
  if (foreign !== undefined) {
    throw new CfsError(
      "INVALID",
      `the state store ${foreign.directory} belongs to ${foreign.marker?.storeId ?? ""}, not to ${options.storeId}; check the data directories`,
    );
  }
  const best = markers.filter((marker) => marker.isComplete).toSorted((a, b) => b.batchNumber - a.batchNumber)[0];
  if (best !== undefined) return best;
  if (markers.length > 0 || found.some((one) => one.engine === null)) {
    const names = found.map((one) => one.directory).join(", ");
    throw new CfsError("CORRUPT", `no complete copy of the state is among ${names}; start with the drive that has one`);
  }
  return { storeId: options.storeId, batchNumber: 0, isComplete: true };
}

/** The copies that have the batch of `best`, with those that lacked only this one. */
export async function makeCurrent(found: readonly Found[], best: Marker): Promise<Found[]> {
  const fresh = found.filter(({ marker }) =>
    marker === null ? best.batchNumber === 0 : marker.isComplete && marker.batchNumber === best.batchNumber,
  );
  const source = fresh[0]?.engine ?? null;
  const repeat = async ({ engine }: Found): Promise<boolean> => source !== null && engine !== null && repeatLastBatch(source, best, engine);
  // A copy that fails here is filled, which reports what is wrong.
  const isCurrent = await Promise.all(found.map(async (one) => fresh.includes(one) || repeat(one).catch(() => false)));
  return found.filter((_, at) => isCurrent[at]);
}

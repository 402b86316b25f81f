/**
 * Opens what the directories of a state store hold and says which copy is the freshest.
 *
 * Invariant: a store is never begun anew where a directory has held, or may hold, something: a copy that is damaged or half filled without a whole
 * one beside it is an error, not an empty store.
 */
import { CfsError } from "@cfs/core";

import type { Engine, EngineMaker, KvSettings, MirroredKvListener } from "./kv-options.ts";
import { repeatLastBatch, writerOf } from "./last-batch.ts";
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

/** The copies with which the store begins, and the batch that they all have. */
export interface Current {
  readonly marker: Marker;
  readonly copies: readonly Found[];
}

/**
 * The copies that have the batch of `best`, with those that lacked only this one.
 *
 * A crash can leave a batch in just the copies that are damaged afterwards. No flush has reported
 * it then, and the journal still has it. So the store goes back to the copies that lack it.
 */
export async function makeCurrent(found: readonly Found[], best: Marker): Promise<Current> {
  const fresh = copiesAt(found, best.batchNumber);
  const behind = best.batchNumber > 1 ? copiesAt(found, best.batchNumber - 1) : [];
  const [copies, damaged] = [[...fresh], new Set<Found>()];
  for (const source of fresh) {
    const reader = watchedReader(source.engine as Engine, () => damaged.add(source));
    const repeat = async (one: Found): Promise<void> => {
      // A copy that fails here is filled, which reports what is wrong.
      if (!copies.includes(one) && (await repeatLastBatch(reader, best, one.engine as Engine).catch(() => false))) copies.push(one);
    };
    await Promise.all(behind.map(repeat));
  }
  if (behind.length > 0 && damaged.size === copies.length) return { marker: behind[0]?.marker as Marker, copies: behind };
  return { marker: best, copies: found.filter((one) => copies.includes(one)) };
}

/** Copies that have run apart can have equal numbers. Those of one writer count then. */
function copiesAt(found: readonly Found[], batchNumber: number): Found[] {
  const copies = found.filter(({ engine, marker }) =>
    marker === null ? engine !== null && batchNumber === 0 : marker.isComplete && marker.batchNumber === batchNumber,
  );
  const writers = copies.map(({ engine }) => writerOf(engine as Engine, batchNumber));
  const countOf = (writer: string): number => writers.filter((one) => one === writer).length;
  const [chosen = null] = writers.filter((writer) => writer !== null).toSorted((one, other) => countOf(other) - countOf(one));
  return copies.filter((_, at) => writers[at] === chosen);
}

function watchedReader(engine: Engine, onFailed: () => void): Pick<Engine, "get" | "page"> {
  const fail = (reason: unknown): never => {
    onFailed();
    throw reason;
  };
  const get: Engine["get"] = (key) => {
    try {
      return engine.get(key);
    } catch (reason) {
      return fail(reason);
    }
  };
  return { get, page: (request) => engine.page(request).catch(fail) };
}

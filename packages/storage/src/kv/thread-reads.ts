/**
 * The point reads of the state store that threads do, so that the event loop does not wait.
 *
 * Invariant: a pending write wins over the engine. It is looked up before the first wait, because
 * it can leave the pending writes after the engine was asked. A failure drops no copy: the `get`
 * that follows meets it again, and asks the next one.
 */
import type { ColdReads, KvKey } from "@cfs/namespace";
import type { Engine } from "./kv-options.ts";
import type { PendingWrites } from "./pending-writes.ts";

/** While the page cache answers, fewer keys cost the event loop less than the way to a thread. */
const warmKeysMin = 16;

export function coldReadsOf(pending: PendingWrites, engine: Engine): ColdReads {
  return {
    isInMemory: (key) => pending.get(key) !== undefined || engine.isInMemory(key),
    load: async (keys) => void (await engine.getMany(keys)),
  };
}

/** See `KvReader.getMany`. */
export function getMany(
  pending: PendingWrites,
  engine: Engine,
  keys: readonly KvKey[],
  isCold: boolean,
): Promise<(Uint8Array | null)[]> | null {
  const known = keys.map((key) => pending.get(key));
  const others = keys.filter((_, at) => known[at] === undefined);
  if (others.length < (isCold ? 1 : warmKeysMin)) return null;
  return engine.getMany(others).then((stored) => {
    let at = 0;
    return known.map((value) => (value === undefined ? (stored[at++] ?? null) : value));
  });
}

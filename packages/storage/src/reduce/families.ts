/**
 * Sorts chunks into families of similar ones. The packer makes deltas only between neighbours, so
 * this order decides what they save.
 */
import type { Sketch } from "@cfs/native";

export interface Sketched {
  readonly sketch: Sketch;
  readonly lengthBytes: number;
}

/** What fits one segment. */
export interface LoadLimits {
  readonly bytesMax: number;
  readonly countMax: number;
}

/**
 * Each member is similar to the first of its family, which becomes the base. Families keep the
 * order of their first members, so the chunks of a file stay near each other.
 */
export function familiesOf<Chunk extends Sketched>(chunks: readonly Chunk[]): Chunk[][] {
  const families: Chunk[][] = [];
  const byWord = new Map<number, Chunk[]>();
  for (const chunk of chunks) {
    const words = chunk.sketch.filter((word) => word !== 0);
    const similar = words.map((word) => byWord.get(word)).filter((family) => family !== undefined);
    const family = similar.find((one, at) => similar.includes(one, at + 1)) ?? similar[0] ?? [];
    if (family.push(chunk) > 1) continue;
    families.push(family);
    for (const word of words) byWord.set(word, family);
  }
  return families;
}

/**
 * The chunks of each segment. A divided family needs another base, so only a large one is divided.
 */
export function* loadsOf<Chunk extends Sketched>(families: readonly (readonly Chunk[])[], limits: LoadLimits): Generator<Chunk[]> {
  let [load, loadBytes]: [Chunk[], number] = [[], 0];
  for (const family of families) {
    const familyBytes = family.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
    for (const [at, chunk] of family.entries()) {
      const neededBytes = at === 0 && familyBytes <= limits.bytesMax ? familyBytes : chunk.lengthBytes;
      if (load.length > 0 && (loadBytes + neededBytes > limits.bytesMax || load.length >= limits.countMax)) {
        yield load;
        [load, loadBytes] = [[], 0];
      }
      load.push(chunk);
      loadBytes += chunk.lengthBytes;
    }
  }
  if (load.length > 0) yield load;
}

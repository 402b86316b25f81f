/**
 * Adds up what each step of data reduction saves.
 *
 * Invariant: the logical bytes are the stored bytes and the three savings together.
 */
import type { ChunkShape } from "@cfs/namespace";
import { baseOf, isDelta } from "../segment/deltas.ts";

export interface Savings {
  readonly logicalBytes: number;
  readonly storedBytes: number;
  readonly dedupeSavedBytes: number;
  readonly compressionSavedBytes: number;
  readonly deltaSavedBytes: number;
}

/** The size of the data after each step. Shares make fractions. */
export interface StepSizes {
  logicalBytes: number;
  uniqueBytes: number;
  compressedBytes: number;
  storedBytes: number;
}

/** Of data that no step reduces. */
export function plainSizes(bytes: number): StepSizes {
  return { logicalBytes: bytes, uniqueBytes: bytes, compressedBytes: bytes, storedBytes: bytes };
}

/**
 * Files have `extentBytes` of the chunk, and `ownBytes` of these count, with their share of its
 * size.
 */
export function addChunk(
  sizes: StepSizes,
  segment: { readonly chunks: readonly ChunkShape[] },
  chunk: ChunkShape & { readonly extentBytes?: number },
  ownBytes: number,
): void {
  const { rawBytes, storedBytes, extentBytes = 0 } = chunk;
  const share = ownBytes / Math.max(rawBytes, extentBytes);
  // Nothing records how well a delta would compress by itself. Its base is similar.
  const like = isDelta(chunk) ? baseOf(segment, chunk) : chunk;
  sizes.logicalBytes += ownBytes;
  sizes.uniqueBytes += share * rawBytes;
  sizes.compressedBytes += share * Math.max(storedBytes, (rawBytes * like.storedBytes) / like.rawBytes);
  sizes.storedBytes += share * storedBytes;
}

export function savingsOf(sizes: StepSizes): Savings {
  const logicalBytes = Math.round(sizes.logicalBytes);
  const uniqueBytes = Math.min(logicalBytes, Math.round(sizes.uniqueBytes));
  const compressedBytes = Math.min(uniqueBytes, Math.round(sizes.compressedBytes));
  const storedBytes = Math.min(compressedBytes, Math.round(sizes.storedBytes));
  return {
    logicalBytes,
    storedBytes,
    dedupeSavedBytes: logicalBytes - uniqueBytes,
    compressionSavedBytes: uniqueBytes - compressedBytes,
    deltaSavedBytes: compressedBytes - storedBytes,
  };
}

/** What a bad drive can do to a real file, between a power cut and the next start. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import type { Random } from "@cfs/core";

const blockBytes = 4096;
export const faultKinds = ["flipped", "zeroed", "noise", "misplaced", "dropped end", "cut", "missing"] as const;

/** It aims at the begin and at the last bytes that were written. */
export function damageFile(path: string, kind: (typeof faultKinds)[number], random: Random): void {
  const below = (count: number): number => Math.floor(random.next() * count);
  const bytes = readFileSync(path);
  const usedBytes = bytes.findLastIndex((byte) => byte !== 0) + 1;
  const at = [0, Math.max(0, usedBytes - 1 - below(64)), below(usedBytes)][below(3)] as number;
  const block = bytes.subarray(at - (at % blockBytes)).subarray(0, blockBytes);
  // A new file, because a hard link may share the old one.
  rmSync(path);
  if (kind === "missing") return;
  if (kind === "flipped" && at < bytes.length) bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << below(8)), at);
  if (kind === "zeroed") block.fill(0);
  if (kind === "noise") random.bytes(block);
  if (kind === "misplaced") bytes.subarray(below(usedBytes / blockBytes) * blockBytes).copy(block);
  if (kind === "dropped end") bytes.fill(0, at - (at % 512));
  writeFileSync(path, kind === "cut" ? bytes.subarray(0, at) : bytes);
}

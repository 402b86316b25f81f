/**
 * The figures of space with their names, for the commands, the dashboard and the warnings.
 * docs/operating/space.md defines them.
 *
 * Invariant: the rows of a table add up to its total. So an estimate is never a row.
 */
import { formatBytes } from "@cfs/core/format";
import type { FileData, SpacePart, SpaceReply, SpaceSample } from "./generated/messages.ts";

export interface SpaceRow {
  readonly name: string;
  readonly bytes: number;
  readonly meaning: string;
}

/** Of file data, as `df` counts it. */
export interface Fullness {
  readonly takenBytes: number;
  readonly totalBytes: number;
}

/** For each size that is not measured at this moment. */
export function estimateText(bytes: number): string {
  return `about ${formatBytes(bytes)}`;
}

export function usedText({ usedBytes, availableBytes }: Omit<SpaceSample, "timeMs">): string {
  return `${formatBytes(usedBytes)} used, space for ${formatBytes(availableBytes)} more`;
}

function sumOf(parts: readonly SpacePart[], names: readonly SpacePart["name"][]): number {
  return parts.reduce((sum, { name, bytes }) => sum + (names.includes(name) ? bytes : 0), 0);
}

/** From the status, or from the reply of `Space`. */
export function fullnessOf(space: Omit<SpaceSample, "timeMs"> | SpaceReply): Fullness {
  const { usedBytes = 0, availableBytes = 0 } = ("samples" in space ? space.samples.at(-1) : space) ?? {};
  return { takenBytes: usedBytes, totalBytes: usedBytes + availableBytes };
}

/** `df` rounds up. */
export function fullText({ takenBytes, totalBytes }: Fullness): string {
  return `${totalBytes === 0 ? 100 : Math.ceil((100 * takenBytes) / totalBytes)} % full`;
}

/** Their sum is measured. How it divides among them is only a guess. */
const storedParts: readonly SpacePart["name"][] = ["files", "snapshots", "trash"];
export const storedMeaning = "data of files, snapshots and the trash, after compression";

/** They add up to `totalBytes`. */
export function driveRows({ parts }: Pick<SpaceReply, "parts">): SpaceRow[] {
  const stored = { name: "stored", bytes: sumOf(parts, storedParts), meaning: storedMeaning };
  return [stored, ...parts.filter(({ name }) => !storedParts.includes(name))];
}

/** They add up to the used bytes. Empty for an older server. */
export function usedRows({ parts, fileData }: Pick<SpaceReply, "parts" | "fileData">): Omit<SpaceRow, "meaning">[] {
  if (fileData === null) return [];
  const storedBytes = sumOf(parts, storedParts);
  const rest = [
    { name: "elsewhere", bytes: fileData.segmentBytes - storedBytes },
    { name: "not packed yet", bytes: fileData.unpackedBytes },
    { name: "promised", bytes: fileData.promisedBytes },
  ];
  return [{ name: "stored", bytes: storedBytes }, ...rest.filter(({ bytes }) => bytes > 0)];
}

export function snapshotsText(heldBytes: number): string {
  return `only snapshots hold ${estimateText(heldBytes)}, before compression`;
}

export function heldTexts({ snapshotBytes, trashBytes }: Pick<FileData, "snapshotBytes" | "trashBytes">): string[] {
  return [
    ...(snapshotBytes > 0 ? [snapshotsText(snapshotBytes)] : []),
    ...(trashBytes > 0 ? [`a purge of the trash frees at most ${formatBytes(trashBytes)}`] : []),
  ];
}

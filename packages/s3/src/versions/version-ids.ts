/**
 * The ids of versions: 32 hex digits, or "null". The first ten digits of a new one are the number
 * that it will have in its history, so a request finds it by one lookup. The rest is random, as
 * the whole of an id of release 0.2.0 is.
 */
import type { VersioningState } from "./versioning-state.ts";

export const versionIdForm: RegExp = /^(?:null|[0-9a-f]{32})$/;

export interface RandomBytes {
  bytes(target: Uint8Array): Uint8Array;
}

const numberDigits = 10;
/** A random id seldom has a number that is so near. */
const gapMax = 1 << 20;

export function newVersionId(random: RandomBytes, state: VersioningState, number: number): string {
  if (state !== "Enabled") return "null";
  return number.toString(16).padStart(numberDigits, "0") + Buffer.from(random.bytes(new Uint8Array(11))).toString("hex");
}

/** Only a hint. 0 for "null". */
export function numberInId(id: string): number {
  return id === "null" ? 0 : Number.parseInt(id.slice(0, numberDigits), 16);
}

/** The number with which the version joins a history. It is above all that are there. */
export function numberForId(id: string, highest: number): number {
  const wanted = numberInId(id);
  return wanted > highest && wanted <= highest + gapMax ? wanted : highest + 1;
}

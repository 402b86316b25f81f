/** The pieces of a sentence about an admin call, in the words and units of the commands. */
import { formatBytes, formatDuration } from "@cfs/core";

export type Part = string | false | undefined;

export const time = (ms: number): string => (ms > 0 && ms < 1_000 ? `${ms} ms` : formatDuration(ms / 1000));
export const rate = (bytes: number): string => `${formatBytes(bytes)}/s`;
/** An address can have a password or a token in it. */
export const publicPart = (url: string): string => url.replace(/(?<=:\/\/)[^/]*@/, "").replace(/[?#].*/s, "");

/** Nothing for a value that stays as it was. */
export function setting(name: string, value: number | undefined, format: (value: number) => string, zero = "none"): Part {
  return value !== undefined && `${name} ${value === 0 ? zero : format(value)}`;
}

export function withParts(head: string, parts: readonly Part[]): string {
  const given = parts.filter((part) => typeof part === "string" && part !== "");
  return given.length === 0 ? head : `${head}: ${given.join(", ")}`;
}

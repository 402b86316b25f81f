/** Values that the flags and the file of `cfs server` have in common. */
import { logLevels, type LogLevel, oneOf } from "@cfs/core";
import { parseDuration, parseRate, UsageError } from "./parse.ts";

export function parseLogLevel(text: string): LogLevel {
  return oneOf(logLevels, "a log level")(text.replace(/^(\s*warn)ing/i, "$1"));
}

export function parseShards(text: string): number {
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text);
  throw new UsageError(`"${text}" is not a number of shards; say 1 to 4096`);
}

export function parseDriveThreads(text: string): number {
  if (/^\d{1,3}$/.test(text) && Number(text) <= 256) return Number(text);
  throw new UsageError(`"${text}" is not a number of drive threads; say 0 to 256`);
}

/** Timers end at 24 days. */
export function parseGrace(text: string): number {
  const graceMs = parseDuration(text);
  if (graceMs >= 1_000 && graceMs <= 168 * 3_600_000) return graceMs;
  throw new UsageError(`"${text}" is not a time to wait for a server; say 1s to 168h`);
}

export function parseEvictAfter(text: string): number {
  const keepMs = parseDuration(text);
  if (keepMs >= 1_000 && keepMs <= 8_760 * 3_600_000) return keepMs;
  throw new UsageError(`"${text}" is not a time to wait for a mount; say 1s to 8760h`);
}

export function parseRebuildRate(text: string): number {
  const bytes = parseRate(text);
  if (bytes >= 64 << 10) return bytes;
  throw new UsageError(`a rebuild at "${text}" bytes per second would never end; say 64K or more`);
}

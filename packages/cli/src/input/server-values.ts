/** Values that the flags and the file of `cfs server` have in common. */
import { logLevels, type LogLevel, oneOf } from "@cfs/core";
import { type Address, countBetween, defaultPort, listenAt, orNoLimit, parseDuration, parseRate, within } from "./parse.ts";

export { parseGrace } from "@cfs/core";

export function parseLogLevel(text: string): LogLevel {
  return oneOf(logLevels, "a log level")(text.replace(/^(\s*warn)ing/i, "$1"));
}

type Reader = (text: string) => number;

export const parseShards: Reader = countBetween(1, 4096);
export const parseDriveThreads: Reader = countBetween(0, 256);
export const parseEvictAfter: Reader = within(parseDuration, "1s", "8760h");
/** A slower rebuild would never end. No server reaches the rate that stands for "no limit". */
export const parseRebuildRate: Reader = orNoLimit(within(parseRate, "64K"), 2 ** 50);
/** Of `cfs setup` and `cfs doctor`, whose server belongs to a cluster. */
export const parseClusterListen: (text: string) => Address = listenAt({ host: "0.0.0.0", port: defaultPort });
export const parseServerHttp: (text: string) => Address = listenAt({ host: "127.0.0.1", port: defaultPort });

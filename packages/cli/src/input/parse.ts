/** Joins commander with the readers of typed values, which are in core. */
import { typedPath, UsageError } from "@cfs/core";
import { InvalidArgumentError } from "commander";

export { countBetween, parseDuration, parseRate, parseSize, UsageError } from "@cfs/core";
export { type Address, defaultPort, formatAddress, formatServers, parseAddress, parseServers, type ServerAddress } from "@cfs/core";

/** A path on the command line. */
export function parsePath(text: string): string {
  return typedPath(text, ".");
}

/** Makes a parser usable as commander's: its message then names the flag as well. */
export function flag<T>(parse: (text: string) => T): (text: string) => T {
  return (text) => {
    try {
      return parse(text);
    } catch (reason) {
      if (reason instanceof UsageError) throw new InvalidArgumentError(reason.message);
      throw reason;
    }
  };
}

/** As `flag`, for flags that may be given several times: collects the values in order. */
export function repeatedFlag<T>(parse: (text: string) => T): (text: string, previous: readonly T[] | undefined) => readonly T[] {
  const parseOne = flag(parse);
  return (text, previous) => [...(previous ?? []), parseOne(text)];
}

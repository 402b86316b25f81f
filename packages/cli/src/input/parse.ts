/** Joins commander with the readers of typed values, which are in core. */
import { parseMomentOrAge, typedPath, UsageError } from "@cfs/core";
import { InvalidArgumentError } from "commander";

export { countBetween, numberBetween, parseCount, parseHexId, parseOwnerId, parseRate, parseSize } from "@cfs/core";
export { orNoLimit, orNone, parseDuration, parseMoment, parsePeriod, UsageError, within } from "@cfs/core";
export {
  type Address,
  defaultPort,
  formatAddress,
  formatServers,
  listenAt,
  parseAddress,
  parseServers,
  type ServerAddress,
} from "@cfs/core";

/** A moment, or a duration back from now. Returns milliseconds since 1970. */
export function parseSince(text: string, options: { readonly wasLocal?: boolean } = {}): number {
  return parseMomentOrAge(text, Date.now(), options);
}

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

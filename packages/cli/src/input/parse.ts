/**
 * The values that people write in flags and in the configuration file: addresses, sizes, durations,
 * counts.
 *
 * Parsed once, here, into numbers with their unit; whatever is refused says what was read and what
 * is expected.
 */
import { typedPath, UsageError } from "@cfs/core";
import { InvalidArgumentError } from "commander";

export { countBetween, parseDuration, parseRate, parseSize, UsageError } from "@cfs/core";

export interface Address {
  /** A host name, an IPv4 address, or an IPv6 address without brackets. */
  readonly host: string;
  /** 0 to 65,535; 0 lets the kernel choose. */
  readonly port: number;
}

export const defaultPort = 9400;

/** HOST, HOST:PORT, [IPv6] or [IPv6]:PORT. */
export function parseAddress(text: string): Address {
  const parts = /^(?:\[(?<six>[0-9a-fA-F:.]+(?:%[\w.-]+)?)\]|(?<host>[^:[\]\s/]+))(?::(?<port>\d+))?$/.exec(text.trim())?.groups;
  const host = parts?.["six"] ?? parts?.["host"];
  if (host === undefined) throw new UsageError(`"${text}" is not an address; expected HOST:PORT, such as 127.0.0.1:9400 or [::1]:9400`);
  if (/^[1-9]\d*$/.test(host)) throw new UsageError(`"${text}" is only a port; expected HOST:PORT, such as 127.0.0.1:${host}`);
  const port = parts?.["port"] === undefined ? defaultPort : Number(parts["port"]);
  if (port > 65_535) throw new UsageError(`port ${port} in "${text}" is above 65535`);
  return { host, port };
}

/** Servers of one cluster; any of them can be asked. */
export interface ServerAddress extends Address {
  readonly others: readonly Address[];
}

/** One address, or several with commas between them. */
export function parseServers(text: string): ServerAddress {
  const [first = "", ...others] = text.split(",");
  return { ...parseAddress(first), others: others.map(parseAddress) };
}

export function formatServers({ others, ...first }: ServerAddress): string {
  return [first, ...others].map(formatAddress).join(",");
}

export function formatAddress({ host, port }: Address): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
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

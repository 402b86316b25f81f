/** The addresses that people type. They keep the invariant of typed-values.ts. */
import { UsageError } from "./typed-values.ts";

export interface Address {
  /** A host name, an IPv4 address, or an IPv6 address without brackets. */
  readonly host: string;
  /** 0 to 65,535; 0 lets the kernel choose. */
  readonly port: number;
}

export const defaultPort = 9400;
/** The limit of DNS, with a dot at the end. */
const hostCharsMax = 254;

/** HOST, HOST:PORT, [IPv6] or [IPv6]:PORT. */
export function parseAddress(text: string): Address {
  const parts = /^(?:\[(?<six>[0-9a-fA-F:.]+(?:%[\w.-]+)?)\]|(?<host>[^:,[\]\s/\p{Cc}]+))(?::(?<port>\d+))?$/u.exec(text.trim())?.groups;
  const host = parts?.["six"] ?? parts?.["host"];
  if (host === undefined) throw new UsageError(`"${text}" is not an address; expected HOST:PORT, such as 127.0.0.1:9400 or [::1]:9400`);
  if (host.length > hostCharsMax) throw new UsageError(`the host of an address has at most ${hostCharsMax} characters`);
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

/** The port is 0 if the text has none: then it is the port that the server listens on. */
export function parseAdvertised(text: string): Address {
  const address = parseAddress(text);
  return /:\d+$/.test(text.trim()) ? address : { ...address, port: 0 };
}

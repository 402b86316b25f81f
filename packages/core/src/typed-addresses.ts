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

/** Null for a part that the text leaves out. */
export interface AddressParts {
  readonly host: string | null;
  readonly port: number | null;
}

const addressPattern = /^(?:\[(?<six>[0-9a-fA-F:.]+(?:%[\w.-]+)?)\]|(?<host>[^:,[\]\s/\p{C}]+))?(?::(?<port>\d+))?$/u;

function notAnAddress(text: string): UsageError {
  return new UsageError(`"${text}" is not an address; expected HOST:PORT, such as 127.0.0.1:9400 or [::1]:9400`);
}

/**
 * This machine gets its usual name, because cfs treats it apart. Other names keep their case,
 * because mount(8) compares the source in fstab with the one that is mounted.
 */
function checkedHost(host: string, text: string): string {
  if (host.length > hostCharsMax) throw new UsageError(`the host of an address has at most ${hostCharsMax} characters`);
  if (/^[1-9]\d*$/.test(host)) throw notAnAddress(text);
  if (/^(?:off|none|false)$/i.test(text.trim())) throw new UsageError(`"${text}" is not an address; to have none, leave the option out`);
  // The resolver of the C library reads 010 as 8.
  if (/^\d+(?:\.\d+){3}$/.test(host) && host.split(".").some((part) => part.startsWith("0") && Number(part) > 7))
    throw new UsageError(`"${text}" has two readings; write it without leading zeros: ${host.split(".").map(Number).join(".")}`);
  if (/^localhost\.?$/i.test(host)) return "localhost";
  return /^(?:0*:){2,7}0*1$/.test(host) ? "::1" : host;
}

/** HOST, HOST:PORT, [IPv6], [IPv6]:PORT, :PORT or PORT. All readers of addresses begin here. */
export function splitAddress(text: string): AddressParts {
  const { six, host = six, port } = addressPattern.exec(text.trim().replace(/^(?=\d+$)/, ":"))?.groups ?? {};
  if (host === undefined && port === undefined) throw notAnAddress(text);
  if (Number(port) > 65_535) throw new UsageError(`port ${port} in "${text}" is above 65535`);
  return { host: host === undefined ? null : checkedHost(host, text), port: port === undefined ? null : Number(port) };
}

function withHost(text: string, usualPort: number): Address {
  const { host, port } = splitAddress(text);
  if (host === null) throw new UsageError(`"${text}" is not an address, but only a port; expected HOST:PORT, such as 127.0.0.1:${port}`);
  return { host, port: port ?? usualPort };
}

/** The address of another program, which needs a host. */
export function parseAddress(text: string): Address {
  return withHost(text, defaultPort);
}

/** A parser of where to listen. `usual` has the part that the text leaves out. */
export function listenAt(usual: Address): (text: string) => Address {
  return (text) => {
    const { host, port } = splitAddress(text);
    return { host: host ?? usual.host, port: port ?? usual.port };
  };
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

export function formatServers({ others = [], ...first }: Address & Partial<ServerAddress>): string {
  return [first, ...others].map(formatAddress).join(",");
}

export function formatAddress({ host, port }: Address): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** The port is 0 if the text has none: then it is the port that the server listens on. */
export function parseAdvertised(text: string): Address {
  return withHost(text, 0);
}

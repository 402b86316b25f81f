/** Values that the flags and the file of `cfs gateway nfs` have in common. */
import { isIP } from "node:net";
import { homedir } from "node:os";
import { join } from "node:path";
import { splitAddress } from "@cfs/core";
import { countBetween, orNoLimit, parseDuration, UsageError, within } from "../input/parse.ts";
import { parsePrincipal } from "../input/principal.ts";

export const nfsPort = 2049;
export const squashModes = ["none", "root", "all"] as const;
export const durabilityLevels = ["memory", "local", "replicated"] as const;
export const securityFlavors = ["sys", "krb5", "krb5i", "krb5p"] as const;
export const ownMachine: readonly string[] = ["127.0.0.1", "::1"];

export interface Listen {
  /** Null if only a port was given. */
  readonly host: string | null;
  readonly port: number;
}

export function defaultStateDirectory(): string {
  return join(process.env["XDG_STATE_HOME"] || join(homedir(), ".local/state"), "cfs/nfs");
}

/** HOST:PORT, HOST, :PORT or PORT. */
export function parseListen(text: string, defaultPort: number = nfsPort): Listen {
  const parts = splitAddress(text);
  const port = parts.port ?? defaultPort;
  if (port === 0) throw new UsageError(`"${text}" needs a port from 1 to 65535`);
  return { host: parts.host, port };
}

export function parseMetrics(text: string): { readonly host: string; readonly port: number } {
  const { host, port } = parseListen(text, 0);
  return { host: host ?? "127.0.0.1", port };
}

/** The port is null unless the text has one. */
export function parseAdvertised(text: string): { readonly host: string; readonly port: number | null } {
  const { host, port } = isIP(text.trim()) === 0 ? splitAddress(text) : { host: text.trim(), port: null };
  if (host === null || port === 0 || host === "0.0.0.0" || host === "::" || host.includes("%"))
    throw new UsageError(`"${text}" is not an address that clients can reach; expected one such as 192.168.1.5`);
  return { host, port };
}

/** As in a host name, the case of the letters does not count. */
export function parseServiceName(text: string): string {
  const name = text.trim().toLowerCase();
  if (/^[a-z\d][\w.-]{0,62}$/.test(name)) return name;
  throw new UsageError(`"${text}" is not a name of a service; expected up to 63 letters, digits, dots and dashes, such as office`);
}

export function parseNetwork(given: string): string {
  const text = given.trim();
  const [, address = "", bits = "0"] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  if (text === "*" || (isIP(address) !== 0 && Number(bits) <= (isIP(address) === 4 ? 32 : 128))) return text;
  throw new UsageError(`"${text}" is not a network; expected an address, a network such as 192.168.1.0/24, or '*' for everybody`);
}

/** Returns the path with one slash before each name. */
export function parseSharePath(text: string): string {
  const names = text.split("/").filter((name) => name !== "");
  const isWrong = (name: string): boolean => name === "." || name === ".." || name.includes("\0") || Buffer.byteLength(name) > 255;
  if (text === "" || text.startsWith("cfs://") || names.some(isWrong) || Buffer.byteLength(text) > 1000)
    throw new UsageError(`"${text}" is not a path such as /photos`);
  return `/${names.join("/")}`;
}

export function parseFlavor(text: string): (typeof securityFlavors)[number] {
  const flavor = securityFlavors.find((name) => name === text.trim().toLowerCase());
  if (flavor !== undefined) return flavor;
  throw new UsageError(`"${text}" is not a flavour; name the weakest one that clients may use: ${securityFlavors.join(", ")}`);
}

/** The name of a user, or UID:GID. */
export function parseUser(given: string): string {
  const text = given.trim();
  const isPair = /^\d+:\d+$/.test(text) && text.split(":").every((id) => Number(id) < 0xffff_ffff);
  if (isPair || /^(?!\d+$)[^:\p{C}]{1,255}$/u.test(text)) return text;
  throw new UsageError(`"${text}" is not a user; expected a name, or UID:GID such as 1000:1000`);
}

/** PRINCIPAL=USER. */
export function parsePrincipalUser(text: string): readonly [principal: string, user: string] {
  const at = text.lastIndexOf("=");
  if (at < 0) throw new UsageError(`"${text}" names no user; expected PRINCIPAL=USER, such as alice@EXAMPLE.COM=alice`);
  return [parsePrincipal(text.slice(0, at)), parseUser(text.slice(at + 1))];
}

/** No limit means as many as the limit of open files allows. */
export const parseConnectionsMax: (text: string) => number = orNoLimit(countBetween(2, Number.MAX_SAFE_INTEGER), Number.MAX_SAFE_INTEGER);

export const parseStopTimeout: (text: string) => number = within(parseDuration, "1s", "24h");

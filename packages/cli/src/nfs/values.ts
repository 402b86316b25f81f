/** Values that the flags and the file of `cfs gateway nfs` have in common. */
import { isIP } from "node:net";
import { homedir } from "node:os";
import { join } from "node:path";
import { countBetween, parseAddress, parseDuration, UsageError } from "../input/parse.ts";

export const nfsPort = 2049;
export const squashModes = ["none", "root", "all"] as const;
export const durabilityLevels = ["memory", "local", "replicated"] as const;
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
  const port = Number(/(?:^|:)(\d+)$/.exec(text)?.[1] ?? defaultPort);
  if (port < 1 || port > 65_535) throw new UsageError(`"${text}" needs a port from 1 to 65535`);
  return { host: /^:?\d+$/.test(text) ? null : parseAddress(text).host, port };
}

export function parseMetrics(text: string): { readonly host: string; readonly port: number } {
  const { host, port } = parseListen(text, 0);
  return { host: host ?? "127.0.0.1", port };
}

export function parseNetwork(text: string): string {
  const [, address = "", bits = "0"] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  if (text === "*" || (isIP(address) !== 0 && Number(bits) <= (isIP(address) === 4 ? 32 : 128))) return text;
  throw new UsageError(`"${text}" is not a network; expected an address, a network such as 192.168.1.0/24, or '*' for everybody`);
}

/** Returns the path with one slash before each name. */
export function parseSharePath(text: string): string {
  const names = text.split("/").filter((name) => name !== "");
  const isWrong = (name: string): boolean => name === "." || name === ".." || name.includes("\0") || Buffer.byteLength(name) > 255;
  if (text === "" || names.some(isWrong) || Buffer.byteLength(text) > 1000) throw new UsageError(`"${text}" is not a path such as /photos`);
  return `/${names.join("/")}`;
}

/** 0 means as many as the limit of open files allows. */
export function parseConnectionsMax(text: string): number {
  return text.trim() === "0" ? Number.MAX_SAFE_INTEGER : countBetween(2, Number.MAX_SAFE_INTEGER)(text);
}

export function parseStopTimeout(text: string): number {
  const timeoutMs = parseDuration(text);
  if (timeoutMs >= 1_000 && timeoutMs <= 86_400_000) return timeoutMs;
  throw new UsageError(`"${text}" is not a time to wait for a stop; say 1s to 24h`);
}

/** From the options of `connect` to a session, with the view that a mount of this user has. */
import { readFileSync } from "node:fs";
import { homedir } from "node:os";
import { resolve } from "node:path";
import { checkCacheDirectory, connectGateway } from "@cfs/client";
import type { CacheOptions, ConnectedVfs } from "@cfs/client";
import { CfsError, jsonLogger, mayActAs, nobodyId, parseServers, silentLogger, systemClock, UsageError } from "@cfs/core";
import type { IdRange, Logger } from "@cfs/core";
import { parseToken } from "@cfs/trust";
import { BrowsingVfs, SnapshotFiles, subtreeVfs } from "@cfs/vfs";
import type { Caller } from "@cfs/vfs";
import type { ConnectOptions } from "./api.ts";
import { integerOf, switchOf, textOf } from "./arguments.ts";
import { Calls } from "./calls.ts";
import { argumentError, nodeError } from "./node-errors.ts";
import { tokenHome } from "./token-home.ts";

export interface Connection {
  readonly calls: Calls;
  readonly connected: ConnectedVfs;
  readonly browsing: BrowsingVfs;
  readonly isReadOnly: boolean;
  readonly close: () => Promise<void>;
}

const optionNames: readonly string[] = ["server", "token", "home", "name", "readOnly", "writeBehind", "umask", "cache", "log"];
const cacheBytesMin = 16 << 20;
const cacheBytesMax = 100 * 2 ** 40;

/** `process.umask()` sets it twice, and another thread could create a file in between. */
export function ownUmask(): number {
  return Number.parseInt(/^Umask:\s*(\d+)/m.exec(readFileSync("/proc/self/status", "latin1"))?.[1] ?? "022", 8);
}

/** As in a mount, an id that the certificate does not grant becomes nobody. */
export function grantedCaller(ids: IdRange | null, uid: number, gid: number, groups: readonly number[]): Caller {
  const isGranted = (id: number): boolean => ids === null || mayActAs(ids, id);
  const stored = (id: number): number => (isGranted(id) ? id : nobodyId);
  return { uid: stored(uid), gid: stored(gid), pid: process.pid, groups: isGranted(uid) ? groups.filter(isGranted) : [] };
}

function ownCaller(ids: IdRange | null): Caller {
  return grantedCaller(ids, process.geteuid?.() ?? nobodyId, process.getegid?.() ?? nobodyId, process.getgroups?.() ?? []);
}

function cacheOf({ cache }: ConnectOptions): CacheOptions | undefined {
  if (cache === undefined) return undefined;
  const directory = resolve(textOf("cache.directory", cache.directory));
  const sizeBytes = integerOf("cache.sizeBytes", cache.sizeBytes, cacheBytesMin, cacheBytesMax);
  checkCacheDirectory(directory);
  return { directory, sizeBytes };
}

function loggerOf({ log }: ConnectOptions): Logger {
  if (log === undefined) return silentLogger;
  if (typeof log !== "function") throw argumentError("ERR_INVALID_ARG_TYPE", "log", "a function", log);
  // The caller's code must not run, or throw, in the middle of a step of the session.
  return jsonLogger((line) => queueMicrotask(() => log(line.trimEnd())), "info");
}

async function openSession(options: ConnectOptions): Promise<ConnectedVfs> {
  const [logger, cache, isReadOnly] = [loggerOf(options), cacheOf(options), switchOf("readOnly", options.readOnly)];
  const name = textOf("name", options.name ?? `library in process ${process.pid}`, 200);
  const token = options.token === undefined ? null : parseToken(textOf("token", options.token, 65_536).trim());
  const server = parseServers(
    textOf("server", options.server ?? (token?.addresses.join(",") || process.env["CFS_SERVER"] || "127.0.0.1"), 65_536),
  );
  const userHome = resolve(textOf("home", options.home ?? homedir()));
  const home = token === null ? userHome : await tokenHome(userHome, token, server);
  return connectGateway(logger, { server, home, name, cache, gathersSyncs: true, settings: { isReadOnly } });
}

export async function openConnection(options: ConnectOptions): Promise<Connection> {
  if (typeof options !== "object" || options === null) throw argumentError("ERR_INVALID_ARG_TYPE", "options", "an object", typeof options);
  // A mistyped `readOnly` or `token` would give more rights than the caller wants.
  const unknown = Object.keys(options).find((name) => !optionNames.includes(name));
  if (unknown !== undefined) throw argumentError("ERR_INVALID_ARG_VALUE", "options", `among ${optionNames.join(", ")}`, unknown);
  const umask = integerOf("umask", options.umask ?? ownUmask(), 0, 0o777);
  const isWriteBehind = switchOf("writeBehind", options.writeBehind);
  try {
    await using stack = new AsyncDisposableStack();
    const connected = stack.adopt(await openSession(options), (opened) => opened.close());
    const { vfs: live, remote } = connected;
    const browsing = new BrowsingVfs(live, new SnapshotFiles(remote, systemClock(), live, connected.snapshotOptions));
    const vfs = await subtreeVfs(browsing, "/", live.root, "/");
    const checkLeases = (): void => remote.checkLeases();
    const calls = new Calls({ vfs, caller: ownCaller(connected.ids), umask, checkLeases, live: isWriteBehind ? null : live });
    const held = stack.move();
    let closing: Promise<void> | undefined;
    const end = async (): Promise<void> => {
      await calls.end();
      await held.disposeAsync().catch((reason: unknown) => Promise.reject(nodeError(reason, ["close"])));
    };
    return { calls, connected, browsing, isReadOnly: options.readOnly === true, close: () => (closing ??= end()) };
  } catch (reason) {
    throw nodeError(reason instanceof UsageError ? new CfsError("INVALID", reason.message) : reason, ["connect"]);
  }
}

/** What the commands of `cfs gateway smb` do. Only they load this file. */
import { once } from "node:events";
import { hostname } from "node:os";
import { basename, resolve } from "node:path";
import { CfsError, formatAddress, formatCount, jsonLogger, shellWord, shownText } from "@cfs/core";
import type { LogLevel, ServerAddress } from "@cfs/core";
import { disconnectClient, listClients, memberHost, parseShareName, runningGateways, SmbUsers, startSmbGateway } from "@cfs/smb";
import type { SmbConfig, SmbGateway } from "@cfs/smb";
import { isLoopback } from "@cfs/trust";
import { mountOptions } from "../commands/mount.ts";
import type { CacheFlags } from "../input/cache-flags.ts";
import { clusterPath } from "../input/cluster-path.ts";
import type { HttpFlags } from "../input/http-option.ts";
import { parseSubdir } from "../mount/subdir.ts";
import type { Listen } from "../nfs/values.ts";
import { fromNodeError } from "../node-error.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { askPassword } from "./password.ts";

export interface SmbFlags extends CacheFlags, HttpFlags {
  readonly guest?: true;
  readonly listen?: Listen;
  readonly allow?: readonly string[];
  readonly name?: string;
  readonly ro?: true;
  readonly encrypt?: true;
  readonly keytab?: string;
  readonly changeIds?: true;
  readonly oplocks?: true;
  readonly module: boolean;
  readonly state: string;
  readonly stopTimeout?: number;
  readonly logLevel: LogLevel;
}

const smbPort = 445;

export function mustBeRoot(): void {
  if (process.geteuid?.() === 0) return;
  throw new CfsError("ACCESS_DENIED", "Samba needs root, because it acts as each user", { details: { next: "run the command with sudo" } });
}

export function named(reason: unknown): never {
  const { path } = reason as NodeJS.ErrnoException;
  throw path === undefined ? reason : fromNodeError(reason, path);
}

async function configOf(directory: string, chosen: ServerAddress, flags: SmbFlags): Promise<SmbConfig> {
  const { server, path } = await clusterPath(directory, chosen);
  const subdir = parseSubdir(path);
  const fixed = { dev: false, suid: false, cacheMode: "writethrough", directWrites: true, writeBehind: true } as const;
  const { ro, http, logLevel, cacheDir, cacheSize } = flags;
  return {
    name: parseShareName(flags.name ?? (basename(subdir) || "cfs")),
    mount: await mountOptions("/", { ...fixed, server, subdir, logLevel, cacheDir, cacheSize, ...(ro && { ro }), ...(http && { http }) }),
    listen: { host: flags.listen?.host ?? "127.0.0.1", port: flags.listen?.port ?? smbPort },
    allow: flags.allow ?? [],
    isReadOnly: ro ?? false,
    hasGuests: flags.guest ?? false,
    mustEncrypt: flags.encrypt ?? false,
    hasOplocks: flags.oplocks ?? false,
    keytab: flags.keytab === undefined ? null : resolve(flags.keytab),
    mayChangeIds: flags.changeIds ?? false,
    wantsModule: flags.module,
    stateDirectory: resolve(flags.state),
    stopTimeoutMs: flags.stopTimeout ?? 30_000,
  };
}

function greet(path: string, { served, membership, userCount, isRootsOwn }: SmbGateway, ui: Ui): void {
  const { listen, name, guest, mountpoint, kerberos, module } = served;
  const realm = (membership ?? kerberos)?.realm ?? null;
  ui.result({ pid: process.pid, ...listen, name, path, mountpoint, guest, userCount, realm, hasModule: module !== null }, () => {
    const ownName = membership === null ? hostname() : memberHost(membership);
    const user = membership === null ? "USER" : shellWord(`${membership.workgroup}\\USER`);
    const host = ["0.0.0.0", "::"].includes(listen.host) ? ownName : listen.host;
    const port = listen.port === smbPort ? "" : ` -p ${listen.port}`;
    ui.print(`serving ${shownText(path)} as the share ${name} on ${formatAddress(listen)}, ${module ? "with" : "without"} cfs-samba-vfs`);
    ui.print(`  smbclient ${shellWord(`//${host}/${name}`)}${port} ${guest === null ? `-U ${user}` : "-N"}`);
    if (guest !== null) ui.print(`all clients act as the user ${guest}`);
    else if (userCount === 0 && realm === null) ui.note("clients need a password: cfs gateway smb user add USER");
    if (isRootsOwn && !served.isReadOnly) ui.note(`only root may write to it; to change that: chown ${guest ?? user} ${mountpoint}`);
    if (isLoopback(listen.host)) ui.note("only this machine can connect; for others: --listen 0.0.0.0");
  });
}

export async function serve(directory: string, server: ServerAddress, flags: SmbFlags, ui: Ui): Promise<void> {
  const config = await configOf(directory, server, flags);
  const logger = jsonLogger((line) => ui.stderr.write(line), flags.logLevel);
  const gateway = await startSmbGateway(config, logger, ui.signal).catch(named);
  greet(config.mount.subdir ?? "/", gateway, ui);
  if (config.hasGuests && config.allow.length === 0 && !isLoopback(config.listen.host))
    logger.warn("everybody on the network can use the share", { next: "use --allow, or passwords instead of --guest" });
  if (!ui.signal.aborted) await Promise.race([once(ui.signal, "abort"), gateway.mountEnded]);
  logger.info("stopping");
  using _limit = setTimeout(() => {
    logger.error("stopping without the cluster; all that clients have flushed is safe", { waitedMs: config.stopTimeoutMs });
    process.exit(1);
  }, config.stopTimeoutMs);
  await gateway[Symbol.asyncDispose]();
  if (!ui.signal.aborted) throw new CfsError("IO", "the mount of the gateway has ended", { details: { next: "start the gateway again" } });
}

export async function addUser(name: string, { state }: SmbFlags, ui: Ui): Promise<void> {
  const user = await new SmbUsers(resolve(state)).set(name, () => askPassword(ui)).catch(named);
  ui.result(user, () => ui.print(`${user.name} can log in with this password, and has the uid ${user.uid}`));
}

export async function listUsers({ state }: SmbFlags, ui: Ui): Promise<void> {
  const users = await new SmbUsers(resolve(state)).list().catch(named);
  ui.result({ users }, () => {
    if (users.length === 0) return ui.print("nobody has a password; see: cfs gateway smb user add --help");
    const rows = users.map(({ name, uid }) => [name, String(uid ?? "no account")]);
    ui.table(["user", right("uid")], rows);
  });
}

export async function removeUser(name: string, { state }: SmbFlags, ui: Ui): Promise<void> {
  const user = await new SmbUsers(resolve(state)).remove(name).catch(named);
  ui.result(user, () => ui.print(`${user.name} has no password now; to end its logins: cfs gateway smb disconnect ${user.name}`));
}

export async function showClients({ listen }: SmbFlags, ui: Ui): Promise<void> {
  const clients = (await Promise.all(runningGateways(listen?.port ?? null).map(listClients))).flat();
  ui.result({ clients }, () => {
    if (clients.length === 0) return ui.print("no client is connected");
    ui.table(
      ["client", "user", "dialect", "encrypted", right("open files")],
      clients.map((one) => [one.address, one.user, one.dialect, one.isEncrypted ? "yes" : "no", formatCount(one.openFiles)]),
    );
  });
}

export async function disconnect(who: string, { listen }: SmbFlags, ui: Ui): Promise<void> {
  const clients = (await Promise.all(runningGateways(listen?.port ?? null).map((samba) => disconnectClient(samba, who)))).flat();
  if (clients.length === 0)
    throw new CfsError("NOT_FOUND", `${who} is not connected`, { details: { next: "see: cfs gateway smb clients" } });
  ui.result({ clients }, () => ui.print(`${who} is disconnected (logins: ${clients.length}); it may connect again`));
}

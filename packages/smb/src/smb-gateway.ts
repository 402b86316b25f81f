/**
 * Starts the parts of a gateway: a mount, the configuration, smbd, and the metrics.
 *
 * Invariants: no client writes to the local disk. Nobody but root, who cannot log in, may enter the
 * mount point while the mount is missing. Other users of this machine reach the mount only by SMB.
 */
import { once } from "node:events";
import { chmodSync, rmSync } from "node:fs";
import { stat } from "node:fs/promises";
import { createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { dirname } from "node:path";
import { addressError, CfsError, formatAddress, mountAt, readMembership, readSmallFile, UsageError } from "@cfs/core";
import type { Address, Logger, Membership } from "@cfs/core";
import { serveMetrics } from "@cfs/metrics";
import { mountCfs, unmountCfs } from "@cfs/mount";
import type { MountOptions } from "@cfs/mount";
import { ChangeRelay } from "./change-relay.ts";
import { Daemon, signalProcess } from "./daemon.ts";
import { memberSettings } from "./domain/domain-config.ts";
import { secretsPath } from "./domain/domain-state.ts";
import { markIds } from "./domain/id-mark.ts";
import { startNameService } from "./domain/name-service.ts";
import { realmOfKeytab } from "./keytab-format.ts";
import { checkModules } from "./modules.ts";
import { inOwnView } from "./own-view.ts";
import { placesOf } from "./places.ts";
import { gatewaySections, privateSettings } from "./samba-config.ts";
import type { Served, ShareRules } from "./samba-config.ts";
import { makeFolder, Samba } from "./samba.ts";
import { SmbMetrics } from "./smb-metrics.ts";
import { accountOf, usersOf } from "./users.ts";

export interface SmbConfig extends ShareRules {
  /** Its `subdir` is the shared directory, and its `http` has the metrics of the whole gateway. */
  readonly mount: Omit<MountOptions, "mountpoint">;
  readonly listen: Address;
  /** It has the passwords. */
  readonly stateDirectory: string;
  readonly hasGuests: boolean;
  readonly keytab: string | null;
  /** Use cfs-samba-vfs.so if it is installed. */
  readonly wantsModule: boolean;
  /** Serve a directory whose files have the ids of another domain or rule. */
  readonly mayChangeIds: boolean;
  readonly stopTimeoutMs: number;
}

export interface SmbGateway extends AsyncDisposable {
  readonly served: Served;
  readonly membership: Membership | null;
  readonly userCount: number;
  /** Only root may write to the directory, so no client can. */
  readonly isRootsOwn: boolean;
  /** The gateway is of no use after that. */
  readonly mountEnded: Promise<unknown>;
}

export async function startSmbGateway(config: SmbConfig, logger: Logger, signal: AbortSignal): Promise<SmbGateway> {
  const { stateDirectory, mount } = config;
  const hasModule = await checkModules(config.wantsModule, logger);
  const membership = membershipFor(config);
  const isVerbose = mount.logLevel === "debug";
  const kerberos = config.keytab === null ? null : kerberosOf(config.keytab);
  const listen = await freeAddress(config.listen);
  const places = placesOf(listen);
  const { top, mountpoint, changesSocket, samba: directory } = places;
  await using owner = new AsyncDisposableStack();
  makeFolder(dirname(top), 0o755);
  makeFolder(top, 0o700);
  makeFolder(stateDirectory, 0o700);
  const relay = owner.use(new ChangeRelay());
  await relay.listen(changesSocket);
  // A gateway of 0.5.0 has left it open.
  chmodSync(top, 0o700);
  const samba = new Samba(directory);
  const clear = (): void => {
    signalProcess(samba.pidOf("samba-dcerpcd"), "SIGTERM");
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  };
  // That daemon has the namespace of smbd, which would keep an old mount alive.
  clear();

  const mountMetrics = mount.http === null ? null : await freeAddress({ host: "127.0.0.1", port: 0 });
  // A gateway that was killed leaves its mount.
  await removeMount(mountpoint, config, logger);
  makeFolder(mountpoint, 0o700);
  const gateway = { kind: "smb", address: formatAddress(listen), serves: [config.name] } as const;
  // shadow_copy2 would follow a link in a made-up `.snapshots` out of the share.
  const mounted = await mountCfs({ ...mount, mountpoint, gateway, flags: ["nosymfollow"], http: mountMetrics }, true, signal);
  owner.defer(async () => {
    await removeMount(mountpoint, config, logger);
    await mounted.ended;
  });
  if (membership !== null) {
    markIds(mountpoint, membership, config.mayChangeIds, logger);
    owner.use(await startNameService(logger, isVerbose, signal));
  }
  const { uid, mode } = await stat(mountpoint);
  const guest = config.hasGuests ? ((uid === 0 ? null : accountOf(uid))?.name ?? "nobody") : null;

  owner.defer(clear);
  const module = hasModule ? { changesSocket } : null;
  const served = { ...config, listen, mountpoint, guest, kerberos, module, isVerbose };
  const own = { ...privateSettings(directory, stateDirectory), ...(membership !== null && memberSettings(membership)) };
  await samba.configure(gatewaySections(own, served), membership === null ? undefined : secretsPath);
  if (hasModule) owner.use(relay.follow(mountpoint, mount.subdir ?? "/", logger));
  const userCount = (await usersOf(samba)).length;
  const smbd = owner.use(new Daemon("smbd", samba, logger, () => inOwnView(places, [stateDirectory, config.keytab ?? "/"])));
  if (mount.http !== null && mountMetrics !== null)
    owner.use(await serveMetrics(new SmbMetrics({ samba, smbd, mountMetrics }, listen), mount.http, logger));
  await smbd.whenListening(listen, signal);
  const parts = owner.move();
  const isRootsOwn = uid === 0 && (mode & 0o022) === 0;
  return { served, membership, userCount, isRootsOwn, mountEnded: mounted.ended, [Symbol.asyncDispose]: () => parts.disposeAsync() };
}

function membershipFor({ hasGuests, keytab }: SmbConfig): Membership | null {
  const membership = readMembership();
  if (membership === null || (!hasGuests && keytab === null)) return membership;
  const flag = hasGuests ? "--guest" : "--keytab";
  throw new UsageError(`this machine is a member of ${membership.realm}, which checks passwords and tickets`, `leave ${flag} out`);
}

function kerberosOf(keytab: string): Served["kerberos"] {
  const realm = realmOfKeytab(readSmallFile(keytab, "a keytab"));
  if (realm !== null) return { keytab, realm };
  throw new CfsError("INVALID", `${keytab} is no keytab with a key for cifs/HOST`, {
    details: { next: "add one with kadmin: ktadd -k FILE cifs/HOST" },
  });
}

/** Resolves a host name and the port 0. smbd would not say clearly why it cannot listen. */
async function freeAddress({ host, port }: Address): Promise<Address> {
  const server = createServer((socket) => socket.destroy());
  await once(server.listen({ host, port }), "listening").catch((cause: unknown) => {
    const { code, text } = addressError({ host, port }, cause as NodeJS.ErrnoException);
    const other = code === "ADDRESS_IN_USE" && port === 445 ? "stop the Samba of this machine (systemctl disable --now smbd), or " : "";
    throw new CfsError(code, text, { cause, details: { next: `${other}name another address with --listen` } });
  });
  const found = server.address() as AddressInfo;
  await once(server.close(), "close");
  return { host: found.address, port: found.port };
}

async function unmount(mountpoint: string, lazy: boolean, { stopTimeoutMs: timeoutMs }: SmbConfig, logger: Logger): Promise<void> {
  if (mountAt(mountpoint) === null) return;
  const onWaiting = (remark: string): void => logger.warn("stopping takes long", { remark });
  const { hasFailed, last } = await unmountCfs(mountpoint, { lazy, timeoutMs, signal: new AbortController().signal, onWaiting });
  if (hasFailed) logger.error("a change that no client had flushed has failed", { reason: last?.failure ?? "" });
}

async function removeMount(mountpoint: string, config: SmbConfig, logger: Logger): Promise<void> {
  await unmount(mountpoint, false, config, logger).catch(async (reason: unknown) => {
    // Ctrl-C also reaches the mount, which then unmounts itself.
    if (mountAt(mountpoint) === null) return;
    logger.warn("the mount ends when it is unused and has sent all changes", { reason: CfsError.from(reason).text });
    await unmount(mountpoint, true, config, logger);
  });
}

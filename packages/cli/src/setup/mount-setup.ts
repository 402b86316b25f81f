/**
 * Makes this machine mount the file system now and at each boot. As with a server, the checks come
 * first, and the command can be repeated, also with a token that it has used.
 */
import { readdirSync } from "node:fs";
import { userInfo } from "node:os";
import { type CacheOptions, checkCacheDirectory, enrolMachine } from "@cfs/client";
import { type Address, CfsError, formatAddress, mountAt, placeOf, shellWord } from "@cfs/core";
import { checkCachePlace } from "@cfs/mount";
import { type ClientCredentials, CredentialStore, fingerprintOf, type JoinToken, serviceHome } from "@cfs/trust";
import { defaultServer, withAdmin } from "../admin/admin-client.ts";
import { ntpFindings } from "../doctor/clock.ts";
import { mustBeFit } from "../doctor/finding.ts";
import { fuseFeatureFindings, fuseFinding } from "../doctor/kernel.ts";
import { formatServers, parseAddress, type ServerAddress, UsageError } from "../input/parse.ts";
import { fromNodeError } from "../node-error.ts";
import type { Ui } from "../output/output.ts";
import { configuredServers, differentValue, mountConfigPath, replaceFile, textOf, withServers } from "./config-files.ts";
import { mustRun, runProgram } from "./run-program.ts";
import { ownProgram } from "./service-user.ts";
import { cacheDropIn, enableAndStart, hasSystemd, httpDropIn, installUnit, isEnabled, mountUnit, mountUnitOf } from "./systemd.ts";

export interface MountSetup {
  readonly mountpoint: string;
  readonly token: JoinToken | null;
  /** Null: those of the token, of mount.env, or of this machine. */
  readonly server: ServerAddress | null;
  /** For metrics. Null leaves the unit as it is. */
  readonly http: Address | null;
  /** Without one, the unit stays as it is. */
  readonly cache?: CacheOptions | undefined;
  readonly isForced: boolean;
}

/** The first start needs one that answers. The certificate knows the others. */
const serversMax = 5;
const newToken = "on a server of the cluster, this prints a command with a new token: cfs setup token";

/** False if cfs is mounted there already. */
function checkMountpoint(path: string): boolean {
  const mounted = placeOf(path).mount ?? mountAt(path);
  if (mounted?.type === "fuse.cfs" && mounted.mountpoint === path) return false;
  const details = { next: "name an empty directory, or a new one" };
  if (mounted !== null) throw new CfsError("BUSY", `${mounted.source} is mounted at ${mounted.mountpoint}`, { details });
  try {
    if (readdirSync(path).length > 0) throw new CfsError("NOT_EMPTY", `a mount would hide the files in ${path}`, { details });
  } catch (reason) {
    if ((reason as NodeJS.ErrnoException).code !== "ENOENT") throw fromNodeError(reason, path);
  }
  return true;
}

/** Of root, or of the server of this machine. */
function certificatesOf({ authority }: JoinToken, home: string): ClientCredentials[] {
  const all = [home, serviceHome].flatMap((one) => new CredentialStore(one).all());
  return all.filter(({ authorities }) => authorities.some((one) => fingerprintOf(one) === authority));
}

/** Resolves with servers that this machine has a certificate for. */
async function enrol(token: JoinToken, named: ServerAddress | null, ui: Ui): Promise<ServerAddress> {
  const home = userInfo().homedir;
  const [first = defaultServer, ...others] = named === null ? token.addresses.map(parseAddress) : [named, ...named.others];
  // The token would replace the only certificate that can manage the cluster.
  if (new CredentialStore(home).administratorPath(token.authority) !== null) return { ...first, others };
  try {
    return { ...(await enrolMachine({ token, servers: [first, ...others], home, signal: ui.signal })), others: [] };
  } catch (reason) {
    if (!(reason instanceof CfsError) || !reason.code.startsWith("KEY_")) throw reason;
    if (certificatesOf(token, home).length === 0) throw new CfsError(reason.code, reason.text, { details: { next: newToken } });
    ui.note(`${reason.text}; this machine keeps the certificate that it has`);
    return { ...first, others };
  }
}

/** The servers for mount.env. Those that it names stay, if they are of the same cluster. */
async function chooseServers({ token, server, isForced }: MountSetup, ui: Ui): Promise<ServerAddress> {
  const old = configuredServers();
  if (old !== null && !isForced) {
    const has = `CFS_SERVER=${formatServers(old)}`;
    if (server !== null && formatServers(server) !== formatServers(old)) throw differentValue(mountConfigPath, has, formatServers(server));
    const known = token === null ? [] : [token, ...certificatesOf(token, userInfo().homedir)].flatMap(({ addresses }) => addresses);
    if (
      token !== null &&
      server === null &&
      !formatServers(old)
        .split(",")
        .some((address) => known.includes(address))
    )
      throw differentValue(mountConfigPath, has, token.addresses.join(","));
  }
  const seed = token === null ? (server ?? old ?? defaultServer) : await enrol(token, server, ui);
  const { nodes } = await withAdmin(seed, ui, (admin) => admin.nodeList(), { isAsMachine: true });
  if (old !== null && !isForced) return old;
  const [first = seed, ...others] = nodes.slice(0, serversMax).map(({ address }) => parseAddress(address));
  return server ?? { ...first, others };
}

function reportWithoutSystemd(mountpoint: string, server: string, { http, cache }: MountSetup, ui: Ui): void {
  const metrics = http === null ? [] : ["--http", formatAddress(http)];
  const caching = cache === undefined ? [] : ["--cache-dir", cache.directory, "--cache-size", String(cache.sizeBytes)];
  const command = [ownProgram(), "mount", "--server", server, ...metrics, ...caching, mountpoint].map(shellWord).join(" ");
  ui.result({ mountpoint, server, unit: null, command }, () => {
    ui.printLines(["this machine may mount; systemd does not run here, so run this as root, now and at each boot:", `  ${command}`]);
  });
}

export async function setUpMount(setup: MountSetup, ui: Ui): Promise<void> {
  const { signal } = ui;
  const mountpoint = placeOf(setup.mountpoint).path;
  const [isFree, unit] = [checkMountpoint(mountpoint), mountUnitOf(mountpoint)];
  const names = fuseFeatureFindings().filter(({ check }) => check === "kernel.names");
  mustBeFit([fuseFinding(true), ...names, ...(await ntpFindings(signal))], ui);
  if (setup.token?.role === "node") throw new UsageError("this token is for a server, and a mount needs one for a client", newToken);
  const hasCertificate = [userInfo().homedir, serviceHome].some((home) => new CredentialStore(home).all().length > 0);
  if (setup.token === null && !hasCertificate) throw new UsageError("this machine needs a token to mount: --token", newToken);
  if (setup.cache) {
    checkCachePlace(setup.cache.directory, mountpoint);
    checkCacheDirectory(setup.cache.directory);
  }

  const servers = await chooseServers(setup, ui);
  const [server, old] = [formatServers(servers), configuredServers()];
  if (old === null || formatServers(old) !== server) {
    replaceFile(mountConfigPath, withServers(textOf(mountConfigPath), server));
    ui.print(`wrote ${mountConfigPath}`);
  }
  if (isFree) {
    await mustRun(["mkdir", "-p", mountpoint], signal);
    // While cfs is not mounted, programs must fail instead of filling the local disk.
    const { code } = await runProgram(["chattr", "+i", mountpoint], { signal });
    if (code !== 0) ui.note(`chattr +i failed, so programs can write into ${mountpoint} while cfs is not mounted`);
  }
  if (!hasSystemd()) return reportWithoutSystemd(mountpoint, server, setup, ui);
  if (!isFree && !(await isEnabled(unit, signal))) {
    throw new CfsError("BUSY", `cfs was mounted at ${mountpoint} without the unit`, {
      details: { next: `run cfs umount ${shellWord(mountpoint)}, and repeat this command` },
    });
  }
  if (installUnit(mountUnit, ownProgram())) ui.print(`installed ${mountUnit}`);
  const dropIn = setup.http && httpDropIn(unit, formatAddress(setup.http));
  if (dropIn !== null && replaceFile(dropIn.path, dropIn.text)) {
    ui.print(`wrote ${dropIn.path}`);
    if (!isFree) ui.note(`the metrics begin with the next mount: systemctl restart ${shellWord(unit)}`);
  }
  const caching = setup.cache && cacheDropIn(unit, setup.cache);
  if (caching && replaceFile(caching.path, caching.text)) {
    ui.print(`wrote ${caching.path}`);
    if (!isFree) ui.note(`the cache begins with the next mount: systemctl restart ${shellWord(unit)}`);
  }
  await enableAndStart(unit, signal);
  ui.result({ mountpoint, server, unit }, () => ui.print(`cfs is mounted at ${mountpoint}, now and at each boot, by ${unit}`));
}

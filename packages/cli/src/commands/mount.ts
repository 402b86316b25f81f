/** `cfs mount`: makes the file system of a server appear at a directory. Returns when the first stat works; `--foreground` stays. */
import { resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { checkCacheDirectory, dataThreadsMax, parseDataThreads } from "@cfs/client";
import { formatServers, listCfsMounts, mountAt, placeOf, shellWord, shownText, type LogLevel } from "@cfs/core";
import {
  type CacheMode,
  cacheModes,
  checkCachePlace,
  mountCfs,
  type Mounted,
  type MountFlag,
  type MountOptions,
  upgradeMount,
} from "@cfs/mount";
import type { TraceOptions } from "@cfs/traces";
import { type Command, Option } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import { certificateHome } from "../admin/certificate-home.ts";
import { exitCodes } from "../exit.ts";
import { type CacheFlags, cacheOptionsOf, mountCacheOf, withCacheFlags, withPassthroughFlags } from "../input/cache-flags.ts";
import { chosenServer, tokenOption } from "../input/chosen-server.ts";
import { type HttpFlags, httpOption } from "../input/http-option.ts";
import { type KerberosFlags, useTicket, withKerberosFlags } from "../input/kerberos-flags.ts";
import { logLevelOption } from "../input/log-level-option.ts";
import { flag, parseOwnerId, parsePath, type ServerAddress } from "../input/parse.ts";
import { withTraceFlags } from "../input/trace-flags.ts";
import { type TransportFlags, withTransportFlags } from "../input/transport-flags.ts";
import { type WriteBehindFlags, writeBehindOption } from "../input/write-behind-option.ts";
import { wordsOfFstab } from "../mount/dropped-words.ts";
import { parseFlagList } from "../mount/mount-flag-words.ts";
import { remountWith } from "../mount/remount.ts";
import { parseSubdir } from "../mount/subdir.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

export interface MountFlags extends CacheFlags, TransportFlags, HttpFlags, KerberosFlags, TraceOptions, WriteBehindFlags {
  readonly server: ServerAddress;
  /** Lets this machine into the cluster, once. */
  readonly token?: string;
  readonly subdir?: string | undefined;
  readonly ro?: boolean;
  /** Default: as root all users, otherwise only the one who mounts. */
  readonly allowOther?: boolean;
  /** Default: false. */
  readonly dev?: boolean;
  readonly suid?: boolean;
  readonly options?: readonly MountFlag[];
  readonly cacheMode: CacheMode;
  readonly directWrites: boolean;
  readonly dataThreads?: number | undefined;
  readonly supervisor?: boolean | undefined;
  readonly uid?: number;
  readonly gid?: number;
  readonly log?: string;
  readonly logLevel: LogLevel;
  readonly foreground?: true;
}

export async function mountOptions(mountpoint: string, flags: Omit<MountFlags, "foreground" | "token">): Promise<MountOptions> {
  const isRoot = process.getuid?.() === 0;
  return {
    server: flags.server,
    home: await certificateHome(flags.server, "files"),
    mountpoint: resolve(mountpoint),
    subdir: flags.subdir,
    readOnly: flags.ro ?? false,
    allowOther: flags.allowOther ?? isRoot,
    allowDevices: flags.dev === true && isRoot,
    allowSetId: flags.suid === true && isRoot,
    flags: flags.options ?? [],
    cacheMode: flags.cacheMode,
    cache: mountCacheOf(flags),
    hasDirectWrites: flags.directWrites,
    hasWriteBehind: flags.writeBehind,
    dataThreads: flags.dataThreads,
    hasSupervisor: flags.supervisor ?? true,
    uid: flags.uid ?? null,
    gid: flags.gid ?? null,
    logFile: flags.log === undefined ? null : resolve(flags.log),
    logLevel: flags.logLevel,
    http: flags.http ?? null,
    transport: flags.transport,
    isNetworkPrivate: flags.privateNetwork,
    traceEndpoint: flags.traceEndpoint,
    traceRatio: flags.traceRatio,
    traceLimit: flags.traceLimit,
  };
}

/** Ctrl-C reaches the worker by itself, SIGTERM only this process: the worker is told when it did not begin to unmount. */
async function stopWorker(mounted: Mounted): Promise<void> {
  await Promise.race([mounted.ended, delay(500)]);
  if (!listCfsMounts().some(({ mountpoint }) => mountpoint === mounted.mountpoint)) return;
  try {
    process.kill(mounted.pid, "SIGTERM");
  } catch (reason) {
    // It ended a moment ago, which is what was wanted.
    if ((reason as NodeJS.ErrnoException).code !== "ESRCH") throw reason;
  }
}

async function untilUnmounted(mounted: Mounted, signal: AbortSignal): Promise<number> {
  const stop = Promise.withResolvers<never>();
  const onAbort = (): void => void stopWorker(mounted).catch(stop.reject);
  signal.addEventListener("abort", onAbort, { once: true });
  if (signal.aborted) onAbort();
  try {
    return await Promise.race([mounted.ended, stop.promise]);
  } finally {
    signal.removeEventListener("abort", onAbort);
  }
}

export async function runMount(options: MountOptions, isForeground: boolean, ui: Ui): Promise<number> {
  const mounted = await mountCfs(options, isForeground, ui.signal);
  const server = formatServers(options.server);
  ui.result({ mountpoint: mounted.mountpoint, server, pid: mounted.pid }, () => {
    ui.print(`${server} is mounted at ${shownText(mounted.mountpoint)} (process ${mounted.pid})`);
  });
  return isForeground ? untilUnmounted(mounted, ui.signal) : 0;
}

/** 0.5.0 let set-id programs and device files work unasked. */
function withdrawRights(mountpoint: string, flags: MountFlags, ui: Ui): void {
  const mount = mountAt(mountpoint);
  if (mount === null) return;
  const [present, listed] = [mount.options.split(","), wordsOfFstab(mount)];
  const unasked = (["suid", "dev"] as const).filter((word) => !(flags[word] ?? listed.includes(word)) && !present.includes(`no${word}`));
  if (unasked.length === 0) return;
  const words = unasked.map((word) => `no${word}`).join(",");
  remountWith(mountpoint, ["--options-source", "mtab", "-o", `remount,bind,${words}`]);
  ui.note(
    `${shownText(mountpoint)} has ${words} now; to undo that: mount -i -o remount,bind,${unasked.join(",")} ${shellWord(mountpoint)}`,
  );
}

const upgradeFlags: ReadonlySet<string> = new Set(["upgrade", "json", "suid", "dev", "writeBehind"]);

async function runUpgrade(path: string, flags: MountFlags, command: Command, ui: Ui): Promise<void> {
  const given = command.options.filter((option) => command.getOptionValueSource(option.attributeName()) === "cli");
  const other = given.find((option) => !upgradeFlags.has(option.attributeName()));
  if (other) command.error(`--upgrade keeps the options of the mount; leave out ${other.long}, or unmount and mount again`);
  const { before, after } = await upgradeMount(path, flags.writeBehind === true, ui.signal);
  const { mountpoint, server, pid, workerPid, version } = after;
  if (/^0\.[0-5]\./.test(before.version ?? "")) withdrawRights(mountpoint, flags, ui);
  ui.result({ mountpoint, server, pid, workerPid, version, previousVersion: before.version }, () => {
    ui.print(`${shownText(mountpoint)} runs cfs ${version} now (worker ${workerPid}); it had ${before.version}`);
    if (after.whyChangesWait !== undefined && before.whyChangesWait === undefined)
      ui.print("close waits for the servers now; to end that, mount it again, or repeat this command with --write-behind");
  });
}

function dataThreadsOption(): Option {
  const text = `threads that move the data of large reads and writes, 0 to ${dataThreadsMax} (default: one for each core, at most 8)`;
  return new Option("--data-threads <count>", text).argParser(flag(parseDataThreads)).env("CFS_DATA_THREADS");
}

/** The flags that `cfs mount` and the mount helper share in meaning. */
export function mountCommand(ui: Ui, ended: Ended): Command {
  const command = newCommand({
    name: "mount",
    description: "mount the file system of a server",
    examples: [
      ["cfs mount ./mnt", "mount the server of this machine"],
      ["cfs mount --token TOKEN /mnt/cfs", "the first time on another machine; cfs admin token create makes the token"],
      ["cfs mount --server 10.0.0.5:9400,10.0.0.6:9400 /mnt/cfs", "from then on; any of these servers will do"],
      ["cfs mount --kerberos --server files.example.com /mnt/cfs", "after kinit, with a ticket in place of a token"],
      ["cfs mount --subdir /projects/a /mnt/a", "only this directory"],
      ["cfs mount --ro --log /var/log/cfs.log /mnt/cfs", "read only, with a log file"],
      ["cfs mount --cache-dir /nvme/cfs --cache-size 500G /mnt/cfs", "a second read of a file comes from the local disk"],
      ["cfs mount --http 127.0.0.1:9500 /mnt/cfs", "with metrics for Prometheus"],
      ["cfs mount --upgrade /mnt/cfs", "change a mount to this release; its programs go on"],
      ["mount -t fuse.cfs 10.0.0.5:9400 /mnt/cfs -o ro", "the same with mount(8); see: cfs mount-helper --help"],
    ],
  });
  command
    .argument("<mountpoint>", "an existing directory", flag(parsePath))
    .addOption(serverOption())
    .addOption(tokenOption())
    .option("--subdir <path>", "show only this directory of the file system", flag(parseSubdir))
    .option("--ro", "read only")
    .option("--allow-other", "let other users in, as owners, modes and ACLs allow (default for root)")
    .option("--no-allow-other", "let only the user in who mounts (default for others)")
    .option("--dev", "let device files work; needs root, and trust in all who write to the file system")
    .option("--no-dev", "ignore device files (default)")
    .option("--suid", "let set-id programs work; needs the same")
    .option("--no-suid", "ignore set-id bits (default)")
    .option("-o, --options <list>", "flags as for mount(8): sync, dirsync, noatime, strictatime, noexec …", flag(parseFlagList))
    .addOption(
      new Option(
        "--cache-mode <mode>",
        "writethrough: the kernel sends each write at once; writeback: it collects writes, and no other mount is possible; none: no page cache",
      )
        .choices(cacheModes)
        .default("writethrough"),
    )
    .option("--no-direct-writes", "let the servers encode large writes; this machine then sends a third less")
    .addOption(writeBehindOption())
    .addOption(dataThreadsOption())
    .option("--uid <number>", "show and store all files as owned by this user", flag(parseOwnerId))
    .option("--gid <number>", "show and store all files as owned by this group", flag(parseOwnerId))
    .option("--log <file>", "the log file (default: none, or this terminal with --foreground)", flag(parsePath))
    .addOption(logLevelOption())
    .addOption(httpOption().env("CFS_MOUNT_HTTP"))
    .option("--no-supervisor", "start no new worker after a kill or a defect; the mount then fails")
    .option("--foreground", "stay in the foreground; Ctrl-C unmounts");
  withPassthroughFlags(withCacheFlags(command, "CFS_MOUNT_CACHE"));
  withTraceFlags(withTransportFlags(withKerberosFlags(command))).option(
    "--upgrade",
    "change the mount that is there to this release, without unmounting",
  );
  return command.action(async (mountpoint: string, flags: MountFlags & { readonly upgrade?: true }) => {
    if (flags.upgrade) return runUpgrade(mountpoint, flags, command, ui);
    const cache = cacheOptionsOf(flags);
    // The unit names its cache in the environment. At a boot, a lost disk may only cost speed.
    if (cache && command.getOptionValueSource("cacheDir") === "cli") {
      checkCachePlace(cache.directory, placeOf(mountpoint).path);
      checkCacheDirectory(cache.directory);
    }
    const server = await chosenServer(command, ui);
    await useTicket(server, flags, ui.signal);
    const options = await mountOptions(mountpoint, { ...flags, server });
    const code = await runMount(options, flags.foreground ?? false, ui);
    if (code !== 0) ended.exitCode = exitCodes.failed;
  });
}

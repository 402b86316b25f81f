/** `cfs setup init|join|mount|token|device`: from a program to a cluster that systemd runs. */
import { userInfo } from "node:os";
import { resolve } from "node:path";
import { CfsError, countBetween, parseAdvertised, parseLabel } from "@cfs/core";
import { type JoinToken, lifetimes, parseToken } from "@cfs/trust";
import type { Command } from "commander";
import { type CacheFlags, cacheOptionsOf, withCacheFlags } from "../input/cache-flags.ts";
import { parseDevice, withDevicesFlag } from "../input/device-flags.ts";
import { withDriveKeyFlags } from "../input/drive-key-flags.ts";
import { type HttpFlags, httpOption } from "../input/http-option.ts";
import { memoryOption } from "../input/memory-flag.ts";
import { flag, parseDuration, parsePath, parseServers, repeatedFlag, type ServerAddress } from "../input/parse.ts";
import { scrubOption } from "../input/scrub-option.ts";
import { parseClusterListen, parseServerHttp, parseShards } from "../input/server-values.ts";
import { tokenText } from "../input/token-input.ts";
import { parseDirectory } from "../input/server-flags.ts";
import type { Ui } from "../output/output.ts";
import { configuredInstances, hostNodesMax, serverConfigPath } from "../setup/config-files.ts";
import type { ServerSetupFlags } from "../setup/host-plan.ts";
import { newCommand } from "./command.ts";
import { serverOptions } from "./server.ts";

interface TokenFlags {
  readonly token?: string;
}

interface MountSetupFlags extends CacheFlags, TokenFlags, HttpFlags {
  readonly server?: ServerAddress;
  readonly force?: true;
}

function mustBeRoot(): void {
  if (process.geteuid?.() !== 0)
    throw new CfsError("NOT_PERMITTED", "only root can set this machine up", { details: { next: "repeat the command with sudo" } });
  // The mount unit looks for certificates in root's own home, which sudo may not have set.
  process.env["HOME"] = userInfo().homedir;
}

async function tokenOf({ token }: TokenFlags, ui: Ui): Promise<JoinToken | null> {
  if (token === "-" && process.stdin.isTTY) ui.note("paste the token, then press Enter and Ctrl-D");
  if (token === undefined) return null;
  const text = await tokenText(token, ui.signal);
  try {
    return parseToken(text);
  } catch (reason) {
    if (!(reason instanceof CfsError)) throw reason;
    const next = "copy the whole line again; on a server of the cluster, this prints new ones: cfs setup token";
    throw new CfsError(reason.code, reason.text, { details: { next } });
  }
}

function withSetupFlags(command: Command): Command {
  withDriveKeyFlags(command).option(
    "--data <dir>",
    `the directory of one drive; repeat it for each (default: as in ${serverConfigPath})`,
    repeatedFlag(parseDirectory),
  );
  return withDevicesFlag(command)
    .option(
      "--nodes <count>",
      "divide the drives among so many servers (default: by drives, cores and memory)",
      flag(countBetween(1, hostNodesMax)),
    )
    .option("--advertise <address>", "where other machines reach this server (default: its addresses)", repeatedFlag(parseAdvertised))
    .option("--listen <address>", "the address of the server, HOST:PORT (default: 0.0.0.0:9400)", flag(parseClusterListen))
    .option("--label <name=value>", "where the server stands, such as rack=r7", repeatedFlag(parseLabel))
    .option("--http <address>", "the address for the dashboard, /metrics and /healthz (default: 127.0.0.1:9401)", flag(parseServerHttp))
    .addOption(memoryOption())
    .addOption(scrubOption())
    .option("--force", `replace values that ${serverConfigPath} has already`);
}

function initCommand(ui: Ui): Command {
  const command = newCommand({
    name: "init",
    description: "create a cluster on this host, and let systemd run its first server",
    examples: [
      ["cfs setup init --data /srv/cfs/d1 --data /srv/cfs/d2", "prints the commands for the next host and for a client"],
      ["cfs setup init --data /srv/cfs/d1 --advertise n1.example.org", "the name by which other machines know this one"],
      ["cfs setup init --data /srv/meta/d1 --device /dev/nvme1n1", "file data goes to this raw device"],
    ],
  });
  return withSetupFlags(command)
    .option("--shards <count>", "parts that a new file system is divided into; this never changes (default: 256)", flag(parseShards))
    .action(async (flags: ServerSetupFlags) => {
      mustBeRoot();
      await (await import("../setup/server-setup.ts")).setUpServer({ kind: "init" }, flags, ui);
    });
}

function joinCommand(ui: Ui): Command {
  const command = newCommand({
    name: "join",
    description: "add this host to a cluster, and let systemd run its server",
    examples: [["cfs setup join --token - --data /srv/cfs/d1 --label rack=b", "reads the token that `cfs setup token` has printed"]],
  });
  return withSetupFlags(command)
    .option("--token <token>", "lets this machine into the cluster, once; - reads it from standard input")
    .action(async (flags: ServerSetupFlags & TokenFlags) => {
      mustBeRoot();
      await (await import("../setup/server-setup.ts")).setUpServer({ kind: "join", token: await tokenOf(flags, ui) }, flags, ui);
    });
}

function mountCommand(ui: Ui): Command {
  const command = newCommand({
    name: "mount",
    description: "mount the file system of a cluster, now and at each boot",
    examples: [
      ["cfs setup mount --token - /mnt/cfs", "reads the token that `cfs setup token` has printed"],
      ["cfs setup mount /mnt/cfs", "on a server, or on a machine that has a certificate"],
      ["cfs setup mount --cache-dir /nvme/cfs --cache-size 500G /mnt/cfs", "with a cache on a local disk"],
    ],
  })
    .argument("<mountpoint>", "an empty directory, or a new one", flag(parsePath))
    .option("--token <token>", "lets this machine into the cluster, once; - reads it from standard input")
    .option("--server <addresses>", "servers of the cluster, HOST:PORT[,HOST:PORT…] (default: found by the token)", flag(parseServers))
    .addOption(httpOption())
    .option("--force", "replace the servers that /etc/cfs/mount.env names");
  return withCacheFlags(command).action(async (path: string, flags: MountSetupFlags) => {
    mustBeRoot();
    const setup = {
      mountpoint: resolve(path),
      cache: cacheOptionsOf(flags),
      token: await tokenOf(flags, ui),
      server: flags.server ?? null,
    };
    await (await import("../setup/mount-setup.ts")).setUpMount({ ...setup, http: flags.http ?? null, isForced: flags.force === true }, ui);
  });
}

function tokenCommand(ui: Ui): Command {
  return newCommand({
    name: "token",
    description: "print the commands for another host and another client, with new tokens",
    examples: [
      ["cfs setup token", "on any server"],
      ["cfs setup token --ttl 10m --json", "for scripts: nodeToken and clientToken"],
    ],
  })
    .option("--ttl <duration>", "for how long the tokens can be used, up to 7d (default: 1h)", flag(parseDuration))
    .action(async ({ ttl = lifetimes.token * 1000 }: { readonly ttl?: number }) => {
      mustBeRoot();
      const servers = await Promise.all(configuredInstances().map(({ config }) => serverOptions({ config })));
      const { isTaken } = await import("../doctor/ports.ts");
      const asked = servers.find(({ listen }) => isTaken("tcp", listen.port)) ?? servers[0];
      if (asked === undefined) {
        const next = "run it on a server; for one that `cfs setup` has not made, use: cfs admin token create";
        throw new CfsError("NOT_FOUND", `this machine is no server: there is no ${serverConfigPath}`, { details: { next } });
      }
      const { drivesInTurn, invitationLines, invite } = await import("../setup/invitation.ts");
      const [options, ttlSeconds] = [{ ...asked, data: drivesInTurn(servers) }, Math.max(1, Math.ceil(ttl / 1000))];
      const tokens = await invite(options, ui, ttlSeconds);
      ui.result(tokens, () => ui.printLines(invitationLines(tokens, options, ttlSeconds)));
    });
}

function deviceCommand(ui: Ui): Command {
  return newCommand({
    name: "device",
    description: "let the servers of this host use a raw device, now and after each boot; it writes nothing to the device",
    examples: [
      ["cfs setup device /dev/nvme3n1", "before cfs admin drive add or replace names it with --device"],
      ["cfs setup device --remove /dev/disk/by-id/nvme-eui.0025385b", "after its drive has left the cluster"],
    ],
  })
    .argument("<device>", "a disk or a partition", flag(parseDevice))
    .option("--remove", "take the device away from the servers, also if it is gone")
    .action(async (path: string, { remove }: { readonly remove?: true }) => {
      mustBeRoot();
      const { removeDevice, setUpDevice } = await import("../setup/device-setup.ts");
      await (remove ? removeDevice : setUpDevice)(path, ui);
    });
}

export function setupCommand(ui: Ui): Command {
  return newCommand({
    name: "setup",
    description: "set this machine up as a server or a client of a cluster, with systemd",
    examples: [
      ["cfs setup init --data /srv/cfs/d1", "as root on the first host; it prints the other two commands"],
      ["cfs setup join --token - --data /srv/cfs/d1", "on each other host"],
      ["cfs setup mount --token - /mnt/cfs", "on each client"],
    ],
  })
    .addCommand(initCommand(ui))
    .addCommand(joinCommand(ui))
    .addCommand(mountCommand(ui))
    .addCommand(tokenCommand(ui))
    .addCommand(deviceCommand(ui));
}

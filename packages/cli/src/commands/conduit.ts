/** `cfs conduit`: a relay between two sites of which neither accepts connections. */
import { once } from "node:events";
import { BlockList, isIP } from "node:net";
import { jsonLogger, splitAddress, systemClock } from "@cfs/core";
import type { LogLevel } from "@cfs/core";
import type { Command } from "commander";
import { logLevelOption } from "../input/log-level-option.ts";
import { countBetween, flag, formatAddress, listenAt, orNoLimit, parseAddress, repeatedFlag } from "../input/parse.ts";
import type { Address } from "../input/parse.ts";
import { parseNetwork } from "../nfs/values.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

type Subnet = readonly [address: string, bits: number, family: "ipv4" | "ipv6"];

interface ConduitFlags {
  readonly listen?: Address;
  readonly allow?: readonly Subnet[][];
  readonly connections: number;
  readonly connectionsPerAddress: number;
  readonly logLevel: LogLevel;
}

const conduitPort = 9443;
const usualListen: Address = { host: "127.0.0.1", port: conduitPort };

export function parseConduit(text: string): Address {
  return { host: parseAddress(text).host, port: splitAddress(text).port ?? conduitPort };
}

function parseSubnets(text: string): Subnet[] {
  const networks = parseNetwork(text) === "*" ? ["0.0.0.0/0", "::/0"] : [parseNetwork(text)];
  return networks.map((network) => {
    const [address = "", bits] = network.split("/");
    return isIP(address) === 4 ? [address, Number(bits ?? 32), "ipv4"] : [address, Number(bits ?? 128), "ipv6"];
  });
}

async function runConduit(flags: ConduitFlags, ui: Ui): Promise<void> {
  const { Conduit } = await import("@cfs/sites/conduit");
  const { listen = usualListen, allow = [] } = flags;
  const allowed = allow.length === 0 ? null : new BlockList();
  for (const subnet of allow.flat()) allowed?.addSubnet(...subnet);
  const parts = { clock: systemClock(), logger: jsonLogger((line) => ui.stderr.write(line), flags.logLevel) };
  const limits = { connectionsMax: flags.connections, connectionsPerAddressMax: flags.connectionsPerAddress };
  await using conduit = await Conduit.open(parts, { listen, allowed, ...limits });
  const address = formatAddress(conduit.address);
  ui.result({ address }, () => {
    ui.print(`the conduit listens on ${address}`);
    ui.note(`to use it: cfs admin site token DIR --conduit HOST:${conduit.address.port}`);
  });
  if (!ui.signal.aborted) await once(ui.signal, "abort");
}

export function conduitCommand(ui: Ui): Command {
  const count = flag(orNoLimit(countBetween(1, 100_000), 100_000));
  return newCommand({
    name: "conduit",
    description: "relay between sites that accept no connections, until Ctrl-C",
    examples: [
      ["cfs conduit --listen 0.0.0.0:9443", "it stores nothing, and cannot read what passes"],
      ["cfs conduit --listen 0.0.0.0 --allow 203.0.113.0/24 --allow 198.51.100.7", "only for these addresses"],
    ],
  })
    .option("--listen <address>", `HOST:PORT (default: 127.0.0.1:${conduitPort})`, flag(listenAt(usualListen)))
    .option("--allow <network>", "take connections only from there; can be repeated", repeatedFlag(parseSubnets))
    .option("--connections <count>", "at most so many; each site needs 8 for a directory", count, 1000)
    .option("--connections-per-address <count>", "at most so many from one address", count, 256)
    .addOption(logLevelOption())
    .action((flags: ConduitFlags) => runConduit(flags, ui));
}

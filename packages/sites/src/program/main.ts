/**
 * The process of the replicator. The coordinator starts it, with its protocol as the argument.
 *
 * Invariant: it ends with its server, and at its first defect. A kill is its usual end.
 */
import { callOn, CfsError, defects, pause, SteadyClock, systemClock, systemRandom } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { beginChild, callsOfParent, endWith } from "@cfs/core/child";
import { protocolVersion } from "../protocol.ts";
import type { HostCalls } from "../protocol.ts";
import { Replicator } from "./replicator.ts";

const followEveryMs = 1_000;

function fail(reason: unknown): void {
  endWith(reason instanceof CfsError ? reason.text : String(reason instanceof Error ? reason.stack : reason));
}

async function main(): Promise<void> {
  beginChild("cfs-replicator", process.argv[2] === String(protocolVersion));
  process.on("uncaughtException", fail);
  defects.onDefect = fail;
  const host = callsOfParent<HostCalls>(async (name, args) => callOn(await opening, name, args));
  const machineClock = systemClock();
  const logAt = (level: keyof Logger): Logger["info"] => {
    return (message, fields) => void host.log(level, message, fields).catch(fail);
  };
  const logger = { debug: logAt("debug"), info: logAt("info"), warn: logAt("warn"), error: logAt("error") };
  const opening: Promise<Replicator> = Replicator.open({
    host,
    logger,
    machineClock,
    clock: new SteadyClock(machineClock),
    random: systemRandom(),
    fail,
  });
  for (const replicator = await opening; ; await pause(machineClock, followEveryMs)) await replicator.follow();
}

main().catch(fail);

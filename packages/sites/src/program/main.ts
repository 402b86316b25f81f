/**
 * The process of the replicator. The coordinator starts it, with its protocol as the argument.
 *
 * Invariant: it ends with its server, and at its first defect. A kill is its usual end.
 */
import { writeSync } from "node:fs";
import { callOn, CfsError, Channel, defects, pause, SteadyClock, systemClock, systemRandom } from "@cfs/core";
import type { Logger, Message } from "@cfs/core";
import { protocolVersion } from "../protocol.ts";
import type { HostCalls } from "../protocol.ts";
import { Replicator } from "./replicator.ts";

const followEveryMs = 1_000;

function endAtOnce(): void {
  process.kill(process.pid, "SIGKILL");
}

function fail(reason: unknown): void {
  writeSync(2, `${reason instanceof CfsError ? reason.text : reason instanceof Error ? reason.stack : String(reason)}\n`);
  endAtOnce();
}

async function main(): Promise<void> {
  const isSameRelease = process.argv[2] === String(protocolVersion);
  process.title = "cfs-replicator";
  process.once("disconnect", endAtOnce).on("uncaughtException", fail);
  defects.onDefect = fail;
  if (!process.connected) return endAtOnce();
  if (!isSameRelease) return fail("cfs was upgraded; restart this server");
  const send = (message: Message): void => void process.send?.(message, undefined, undefined, (error) => error !== null && endAtOnce());
  const channel = new Channel<HostCalls>(send, async (name, args) => callOn(await opening, name, args));
  process.on("message", (message) => channel.receive(message as Message));
  const [host, machineClock] = [channel.calls, systemClock()];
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

/**
 * The process of the indexer. Its server starts it, with the settings as its argument.
 *
 * Invariant: it ends with its server, also when that is killed.
 */
import { writeSync } from "node:fs";
import { callOn, CfsError, Channel, systemClock } from "@cfs/core";
import type { Message } from "@cfs/core";
import { damagedMark, protocolVersion } from "../protocol.ts";
import type { IndexerCalls, IndexerSettings, Report, ServerCalls } from "../protocol.ts";
import { Database } from "./database.ts";
import { Follower } from "./follower.ts";
import { questionsTo } from "./questions.ts";

const beatMs = 5_000;

/** An exit would wait for the threads of DuckDB. */
function endAtOnce(): void {
  process.kill(process.pid, "SIGKILL");
}

function fail(problem: string, isDamaged: boolean): void {
  writeSync(2, `${isDamaged ? damagedMark : ""}${problem}\n`);
  endAtOnce();
}

async function main(): Promise<void> {
  const settings = JSON.parse(process.argv[2] ?? "") as IndexerSettings;
  process.title = "cfs-indexer";
  process.umask(0o077);
  process.once("disconnect", endAtOnce);
  if (!process.connected) return endAtOnce();
  if (settings.protocolVersion !== protocolVersion) return fail("cfs was upgraded; restart this server", false);
  const clock = systemClock();
  const database = await Database.open({ clock, onFatal: fail }, settings).catch((reason: unknown) => {
    const { text } = CfsError.from(reason);
    // The indexer of a server that was killed can hold the lock for a moment.
    fail(text, !text.includes("set lock on file"));
    throw reason;
  });
  const send = (message: Message): void => void process.send?.(message, undefined, undefined, (error) => error !== null && endAtOnce());
  const channel = new Channel<ServerCalls>(send, (name, args) => callOn(calls, name, args));
  const onReport = (report: Report): void => void channel.calls.report(report).catch(endAtOnce);
  const follower = new Follower({ database, source: channel.calls, nodeId: settings.nodeId, clock, onReport });
  const calls: IndexerCalls = { ...questionsTo(database), catchUp: (untilMs, waitMs) => follower.catchUp(untilMs, waitMs) };
  process.on("message", (message) => channel.receive(message as Message));
  const beat = (): void => {
    channel.calls.beat().catch(endAtOnce);
    clock.after(beatMs, beat);
  };
  beat();
  await follower.run();
}

main().catch((reason: unknown) => fail(CfsError.from(reason).text, false));

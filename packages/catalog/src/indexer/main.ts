/**
 * The process of the indexer. Its server starts it, with the settings as its argument.
 *
 * Invariant: it ends with its server, also when that is killed.
 */
import { callOn, CfsError, systemClock } from "@cfs/core";
import { beginChild, callsOfParent, endAtOnce, endWith } from "@cfs/core/child";
import { damagedMark, protocolVersion, protocolWithoutMoves } from "../protocol.ts";
import type { IndexerCalls, IndexerSettings, Report, ServerCalls, Source } from "../protocol.ts";
import { Database } from "./database.ts";
import { Follower } from "./follower.ts";
import { questionsTo } from "./questions.ts";

const beatMs = 5_000;

function fail(problem: string, isDamaged: boolean): void {
  endWith(`${isDamaged ? damagedMark : ""}${problem}`);
}

/** Any file may have moved, so the indexer reads all of them again from time to time. */
function withoutMoves({ begin, namePage, factPage, changes, facts }: Source): Source {
  return { begin, namePage, factPage, changes, facts, moves: async () => ({ counts: [], inos: [], isGap: true, hasMore: false }) };
}

async function main(): Promise<void> {
  const settings = JSON.parse(process.argv[2] ?? "") as IndexerSettings;
  const lacksMoves = settings.protocolVersion === protocolWithoutMoves;
  beginChild("cfs-indexer", lacksMoves || settings.protocolVersion === protocolVersion);
  process.umask(0o077);
  const clock = systemClock();
  const database = await Database.open({ clock, onFatal: fail }, settings).catch((reason: unknown) => {
    const { text } = CfsError.from(reason);
    // The indexer of a server that was killed can hold the lock for a moment.
    fail(text, !text.includes("set lock on file"));
    throw reason;
  });
  const server = callsOfParent<ServerCalls>((name, args) => callOn(calls, name, args));
  const onReport = (report: Report): void => void server.report(report).catch(endAtOnce);
  const follower = new Follower({ database, source: lacksMoves ? withoutMoves(server) : server, nodeId: settings.nodeId, clock, onReport });
  const calls: IndexerCalls = { ...questionsTo(database), catchUp: (untilMs, waitMs) => follower.catchUp(untilMs, waitMs) };
  const beat = (): void => {
    server.beat().catch(endAtOnce);
    clock.after(beatMs, beat);
  };
  beat();
  await follower.run();
}

main().catch((reason: unknown) => fail(CfsError.from(reason).text, false));

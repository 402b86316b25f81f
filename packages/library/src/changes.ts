/**
 * The feed of changes as an iterable.
 *
 * Invariant: `position` never passes a change that the caller has not got.
 */
import { addAbortListener } from "node:events";
import { constants } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { isDate } from "node:util/types";
import { linesOfPage, pathOf } from "@cfs/client";
import type { FeedPage, WatchEvent } from "@cfs/client";
import { unless } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { Changes, ChangesOptions, Path } from "./api.ts";
import { integerOf, pathBytes, switchOf } from "./arguments.ts";
import type { Calls } from "./calls.ts";
import type { Connection } from "./connection.ts";
import { argumentError, checkAborted } from "./node-errors.ts";
import { realNames } from "./path-walk.ts";

type Page = FeedPage<WatchEvent>;

const retryMs = 500;

function sinceOf(since: unknown): string {
  if (isDate(since)) return `t${integerOf("since", since.getTime())}`;
  if (typeof since === "string" && /^(?:\d{1,15}-\d{1,10}|t\d{1,15})$/.test(since)) return since;
  throw argumentError("ERR_INVALID_ARG_VALUE", "since", "the position of a change, or a Date", since);
}

/** A mistyped or closed path would be silent for ever. */
async function watchedNames(calls: Calls, path: string, mayBeGone: boolean): Promise<readonly Name[]> {
  const names = await unless(mayBeGone ? ["NOT_FOUND"] : [], () =>
    calls.walk(async (walk) => {
      const found = await walk.find(path);
      if (found.attributes.kind === "directory")
        await calls.vfs.access(found.attributes.ino, constants.R_OK | constants.X_OK, calls.caller);
      return realNames(found);
    }),
  );
  return names ?? (path.split("/").filter(Boolean) as Name[]);
}

/** Null as soon as the signal aborts. */
async function nextPage(ask: () => Promise<Page>, signal: AbortSignal): Promise<Page | null> {
  const aborted = Promise.withResolvers<null>();
  using _listener = addAbortListener(signal, () => aborted.resolve(null));
  while (!signal.aborted) {
    const page = await Promise.race([unless(["AGAIN", "TIMED_OUT", "UNREACHABLE"], ask), aborted.promise]);
    if (page !== null) return page;
    await Promise.race([delay(retryMs, null, { ref: false }), aborted.promise]);
  }
  return null;
}

export async function changesOf({ calls, connected }: Connection, path: Path, options: ChangesOptions = {}): Promise<Changes> {
  const follows = switchOf("follow", options.follow, true);
  const first = options.since === undefined ? null : sinceOf(options.since);
  const signal = AbortSignal.any([calls.ending, ...(options.signal ? [options.signal] : [])]);
  const watched = await calls.run(["changes", path], async () => {
    // The present includes what this client has not sent yet.
    await calls.vfs.whenDurable();
    return pathOf(await watchedNames(calls, pathBytes(path), first !== null));
  });
  const read = async (since: string): Promise<Page | null> => {
    const ask = (): Promise<Page> => connected.remote.watch({ caller: calls.caller, path: watched, since });
    const page = signal.aborted ? null : await calls.run(["changes", path], () => nextPage(ask, signal));
    checkAborted(options.signal);
    return page;
  };
  // Asking for the present also makes the feed catch up with it.
  const present = await read("");
  let position = first ?? present?.next ?? "";
  return {
    get position() {
      return position;
    },
    async *[Symbol.asyncIterator]() {
      for (let page = await read(position); page !== null; page = await read(position)) {
        for (const line of linesOfPage(page)) {
          ({ position } = line);
          yield line;
        }
        position = page.next;
        if (!follows && page.completeUntilMs !== 0) return;
      }
    },
  };
}

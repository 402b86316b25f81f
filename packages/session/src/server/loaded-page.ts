/**
 * Brings a page of a directory and its inodes into memory, with one scan and one load as a rule.
 *
 * Invariant: the answer gets no page that has become old during a load or a transaction.
 */
import type { InodeNumber } from "@cfs/core";
import type { KvState } from "@cfs/namespace";
import { loadForPage } from "./cold-records.ts";
import type { PageNeed } from "./cold-records.ts";
import type { ShardLog, ShardLogs } from "./ports.ts";
import { logOf } from "./shard-logs.ts";

interface Page {
  readonly entries: readonly { readonly ino: InodeNumber }[];
}

/** `answer` runs in a step in which no transaction has the directory locked. */
export async function withLoadedPage<Listed extends Page, Answer>(
  shards: ShardLogs<Pick<ShardLog, "state" | "whenUnlocked">>,
  request: PageNeed & { readonly parent: InodeNumber },
  list: (state: KvState) => Promise<Listed>,
  answer: (page: Listed) => Answer,
): Promise<Answer> {
  const { parent } = request;
  const log = logOf(shards, parent);
  // Only the first round loads, so a directory that always changes is listed too.
  for (let isFirst = true; ; isFirst = false) {
    const { state } = log;
    const changeCount = state.listed.dirents.changeCountOf(parent);
    const page = await list(state);
    const loading = isFirst ? loadForPage(shards, page.entries, request) : null;
    if (loading !== null) {
      await loading;
      if (log.state !== state || state.listed.dirents.changeCountOf(parent) !== changeCount) continue;
    }
    const unlocked = log.whenUnlocked(parent);
    if (unlocked === null) return answer(page);
    await unlocked;
  }
}

/** changeOrigin: all that a server does with the directories that show a bucket. */
import { grantCountMax, takeCounts } from "../operations/inode-grants.ts";
import { done, fail, postponed } from "../outcome.ts";
import { rulesWithOrigins } from "../rules-version.ts";
import type { Outcome, State } from "../state/state.ts";
import { isLocked } from "../transaction/transactions.ts";
import { evict, fill } from "./origin-content.ts";
import { changeFiles, markListed, markTop } from "./origin-names.ts";
import type { ChangeOrigin } from "./origin-records.ts";
import { takeStep } from "./write-back-steps.ts";

export function changeOrigin(state: State, { change }: ChangeOrigin): Outcome {
  const { content } = state;
  const superblock = content?.superblock() ?? null;
  if (content === null || superblock === null || superblock.rulesVersion < rulesWithOrigins) return fail("NOT_SUPPORTED");
  const part = change.kind === "step" ? change.step : change;
  const directories = "folder" in part ? [part.directory, part.folder] : "directory" in part ? [part.directory] : [];
  if (directories.some((ino) => isLocked(content.transactions(), ino))) return postponed.locked;
  switch (change.kind) {
    case "settings":
      content.origins.setSettings(change.settings && Uint8Array.from(change.settings));
      return done;
    case "numbers": {
      if (change.count < 1 || change.count > grantCountMax) return fail("INVALID");
      const granted = takeCounts(content, superblock, change.count);
      if (granted === null) return fail("NO_SPACE");
      content.granted(granted.begin, granted.end);
      return { errno: 0, granted };
    }
    case "top":
      return markTop(state, content, change);
    case "files":
      return changeFiles(state, content, change);
    case "listed":
      return markListed(state, content, change);
    case "fill":
      return fill(state, content, change);
    case "evict":
      return evict(state, content, change);
    case "step":
      return takeStep(state, content, change.id, change.step);
  }
}

/** How people are shown the detours and conflicts of a mount or a gateway. */
import type { SessionTroubles } from "@cfs/client";
import { formatCount, formatDuration, shownText } from "@cfs/core";
import type { Ui } from "../output/output.ts";

const shownConflictsMax = 5;

/** A process of an older release reports none of them. */
export function printTroubles({ detours = [], conflicts = [], conflictCount = 0 }: Partial<SessionTroubles>, ui: Ui): void {
  const warn = (text: string): void => ui.print(`  ${ui.paint("yellow", "!")} ${text}`);
  for (const { server, relay, seconds } of detours) {
    const what = `server ${shownText(server)} has not answered directly for ${formatDuration(seconds)}, and is reached through ${shownText(relay)}`;
    warn(`${what}; check the routes and firewalls between this machine and that server`);
  }
  for (const text of conflictTexts({ conflicts, conflictCount }, shownConflictsMax)) warn(text);
}

export function conflictTexts({ conflicts, conflictCount }: Omit<SessionTroubles, "detours">, shownMax: number): string[] {
  const texts = conflicts.slice(-shownMax).map(({ path, reason, keptAt, atSec }) => {
    const when = new Date(atSec * 1000).toISOString().replace(".000", "");
    const next = keptAt === null ? "make the change again if it is still needed" : `its data is in ${shownText(keptAt)}`;
    return `conflict at ${when} in a late change of ${shownText(path)}: ${shownText(reason)}; ${next}`;
  });
  const earlierCount = conflictCount - texts.length;
  if (earlierCount > 0) texts.push(`${formatCount(earlierCount)} earlier conflicts are in cfs admin audit; --json lists the last 100`);
  return texts;
}

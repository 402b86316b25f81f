/** How people are shown the detours and conflicts of a mount or a gateway. */
import type { SessionTroubles } from "@cfs/client";
import { formatCount, formatDuration, shownText } from "@cfs/core";
import type { Ui } from "./output.ts";

const shownConflictsMax = 5;

/** A process of an older release reports none of them. */
export function printTroubles({ detours = [], conflicts = [], conflictCount = 0 }: Partial<SessionTroubles>, ui: Ui): void {
  const warn = (text: string): void => ui.print(`  ${ui.paint("yellow", "!")} ${text}`);
  for (const { server, relay, seconds } of detours) {
    const what = `server ${shownText(server)} has not answered directly for ${formatDuration(seconds)}, and is reached through ${shownText(relay)}`;
    warn(`${what}; check the routes and firewalls between this machine and that server`);
  }
  const shown = conflicts.slice(-shownConflictsMax);
  for (const { path, reason, keptAt, atSec } of shown) {
    const when = new Date(atSec * 1000).toISOString().replace(".000", "");
    const next = keptAt === null ? "make the change again if it is still needed" : `its data is in ${shownText(keptAt)}`;
    warn(`conflict at ${when} in a late change of ${shownText(path)}: ${shownText(reason)}; ${next}`);
  }
  if (conflictCount > shown.length)
    warn(`${formatCount(conflictCount - shown.length)} earlier conflicts are in the log; --json lists the last 100`);
}

/**
 * Follows work that a cluster does in the background, with a progress bar.
 *
 * The work goes on without this command. So the command outlasts a fail-over: it connects again, to
 * any server that it has heard of.
 */
import { setTimeout as delay } from "node:timers/promises";
import type { StatusReply } from "@cfs/api";
import { CfsError, shownText } from "@cfs/core";
import type { NodeDetails } from "@cfs/server";
import { type AdminClient, withAdmin } from "../admin/admin-client.ts";
import { detailsOf } from "../admin/server-status.ts";
import { parseAddress, type ServerAddress } from "../input/parse.ts";
import type { Ui } from "./output.ts";
import { Progress } from "./progress.ts";

export interface Work {
  readonly label: string;
  readonly isDone: (details: NodeDetails, admin: AdminClient) => boolean | Promise<boolean>;
}

export interface WorkEnd {
  /** False when the cluster cannot finish the work without help. */
  readonly isDone: boolean;
  readonly details: NodeDetails;
}

const pollMs = 500;
/** A cluster that cannot go on for so many looks in a row will not get further by itself. */
const stuckLooksMax = 10;
/** The command ends when no server has answered for so long. */
const patienceMs = 60_000;
export const passingErrors: ReadonlySet<string> = new Set(["UNREACHABLE", "TIMED_OUT", "AGAIN", "INTERRUPTED"]);

function isStuck({ repair, reencode, protection }: NodeDetails): boolean {
  if (repair.queued > 0 || !protection.isCurrent) return false;
  if (reencode.waiting > 0) return !reencode.hasSpace;
  return repair.problems.length + repair.unplaced + protection.unreadableBytes > 0;
}

export interface Shown {
  readonly doneBytes: number;
  readonly totalBytes: number;
}

/**
 * A new coordinator counts only the servers that still have work. So the figure of what is done can
 * fall, and only the figure of what remains holds.
 */
export function advanced(shown: Shown, now: { readonly doneBytes: number; readonly remainingBytes: number }): Shown {
  const doneBytes = Math.max(shown.doneBytes, now.doneBytes, shown.totalBytes - now.remainingBytes);
  return { doneBytes, totalBytes: doneBytes + now.remainingBytes };
}

export async function followWork(server: ServerAddress, { label, isDone }: Work, ui: Ui): Promise<WorkEnd> {
  using progress = new Progress(ui, { label, unit: "bytes", total: null });
  let [servers, answeredMs, stuckLooks] = [server, ui.nowMs(), 0];
  let shown: Shown = { doneBytes: 0, totalBytes: 0 };
  const look = async (admin: AdminClient): Promise<WorkEnd> => {
    for (; ; await delay(pollMs, undefined, { signal: ui.signal })) {
      const status: StatusReply = await admin.status();
      const details = detailsOf(status);
      const { nodes, healing } = details;
      answeredMs = ui.nowMs();
      servers = { ...server, others: [...server.others, ...nodes.map(({ address }) => parseAddress(address))] };
      if (await isDone(details, admin)) return { isDone: true, details };
      if (healing !== null) {
        shown = advanced(shown, healing);
        progress.update(shown.doneBytes, shown.totalBytes);
      }
      stuckLooks = isStuck(details) ? stuckLooks + 1 : 0;
      if (stuckLooks < stuckLooksMax) continue;
      progress.end();
      for (const line of [...status.warnings, ...details.health.notes]) ui.note(`  ${shownText(line)}`);
      return { isDone: false, details };
    }
  };
  for (; ; await delay(pollMs, undefined, { signal: ui.signal })) {
    try {
      return await withAdmin(servers, ui, look);
    } catch (reason) {
      if (!(reason instanceof CfsError) || !passingErrors.has(reason.code) || ui.nowMs() - answeredMs > patienceMs) throw reason;
    }
  }
}

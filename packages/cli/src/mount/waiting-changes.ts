/** How people are shown the changes that wait on this machine for a client. */
import type { WaitingChanges } from "@cfs/client";
import { formatCount, shownText } from "@cfs/core";
import type { Ui } from "../output/output.ts";

export function printWaitingChanges(waiting: WaitingChanges, ui: Ui): void {
  const { path, changeCount, mountpoint, server, clusterId, tenantId, reason } = waiting;
  const line = (rest: string): void => ui.print(`changes ${path}  ${ui.paint("yellow", "waiting")}  ${rest}`);
  if (changeCount === null) return line(shownText(reason));
  line(`${formatCount(changeCount)} changes of ${shownText(mountpoint)} have not reached ${shownText(server)}`);
  const whose = `${clusterId === "" ? "their file system" : `the file system ${clusterId}`}${tenantId === "" ? "" : " as their tenant"}`;
  const next = `mount ${whose} with the same grants, before this machine restarts`;
  const cause = reason === "" ? "" : `${shownText(reason)}; they go to lost+found, which needs free space and quota; `;
  ui.print(`  ${ui.paint("yellow", "!")} ${cause}${next}`);
}

/** How people are shown that one mount waits for another. */
import type { Client, Wait } from "@cfs/api";
import { formatDuration, shownText } from "@cfs/core";
import type { Ui } from "../output/output.ts";

export function clientName({ host, mountpoint }: Pick<Client, "host" | "mountpoint">): string {
  // A server learns the name from the mount, so it has none for one that was away at its start.
  return host === "" ? "(not seen since the server's start)" : shownText(`${host}:${mountpoint}`);
}

export function clientState({ isConnected, isSuspended }: Client): string {
  return isSuspended ? "suspended" : isConnected ? "connected" : "away";
}

function objectOf({ path, inode }: Wait): string {
  if (path !== "") return shownText(path);
  return inode === 0 ? "a directory" : `inode ${inode}`;
}

/** Such as "a:/mnt has waited 12 s for a write lock on /db, which b:/mnt (away) holds". */
export function waitText(wait: Wait, clients: readonly Client[]): string {
  const nameOf = (id: string): string => {
    const client = clients.find(({ clientId }) => clientId === id);
    if (client === undefined) return `client ${shownText(id.slice(0, 8))}`;
    return clientState(client) === "connected" ? clientName(client) : `${clientName(client)} (${clientState(client)})`;
  };
  const { waiter, holders, kind, mode, waitedMs } = wait;
  const held = holders.map((id) => (id === waiter ? "another program on the same mount" : nameOf(id)));
  const why = held.length === 0 ? "behind other requests" : `held by ${held.join(", ")}`;
  return `${nameOf(waiter)} has waited ${formatDuration(waitedMs / 1000)} for a ${shownText(`${mode} ${kind}`)} on ${objectOf(wait)}, ${why}`;
}

/** A server of an older release reports no waits. */
export function printWaits(waits: readonly Wait[], clients: readonly Client[], ui: Ui): void {
  for (const wait of waits) ui.print(`  ${ui.paint("yellow", "!")} ${waitText(wait, clients)}`);
}

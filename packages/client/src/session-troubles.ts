/** What the operator of a mount or a gateway has to know about its sessions. Plain data. */
import type { Detour } from "@cfs/rpc";
import type { Conflict } from "@cfs/vfs";
import type { ConnectedVfs } from "./connected-vfs.ts";

export interface SessionTroubles {
  /** Servers that it reaches only through another one. */
  readonly detours: readonly Detour[];
  /** Late changes that have conflicted with the work of another mount, since its start. */
  readonly conflictCount: number;
  /** The last 100 of each session, oldest first. */
  readonly conflicts: readonly Conflict[];
}

export function troublesOf(sessions: readonly Pick<ConnectedVfs, "vfs" | "ways">[]): SessionTroubles {
  return {
    detours: sessions.flatMap(({ ways }) => ways.detours),
    conflictCount: sessions.reduce((sum, { vfs }) => sum + vfs.conflicts.count, 0),
    conflicts: sessions.flatMap(({ vfs }) => vfs.conflicts.recent).toSorted((one, other) => one.atSec - other.atSec),
  };
}

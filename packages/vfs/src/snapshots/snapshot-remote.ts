/** The port through which the files of snapshots reach the servers. */
import type { Clock, InodeNumber } from "@cfs/core";
import type { Snapshot } from "@cfs/namespace";
import type { Remote } from "../ports/remote.ts";

export interface NamedCut extends Pick<Snapshot, "name" | "cut" | "timeMs"> {
  /** The directory that it shows: the same one, or the one that had the same path. */
  readonly ino: InodeNumber;
}

export type ViewRemote = Pick<Remote, "fetchInode" | "fetchDirent" | "fetchDirectory" | "fetchXattr" | "read" | "seek">;

export interface SnapshotRemote {
  /** It grows when the client has connected again. */
  readonly welcomeCount?: number;
  /** A deletion waits until the holds of clients have ended. */
  readonly honorsViewHolds?: boolean;
  /** Another object whenever the connection ends or begins. */
  readonly state?: object;
  /** It also runs while the process stands still. */
  readonly machineClock?: Pick<Clock, "monotonicMs">;
  /** The snapshots that show the directory, the oldest first. */
  fetchSnapshots(directory: InodeNumber): Promise<readonly NamedCut[]>;
  /** Its calls fail with STALE_HANDLE once the snapshot is deleted. */
  viewAt(cut: number): ViewRemote;
}

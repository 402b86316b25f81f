/**
 * Notices that the collector has stopped. Pure.
 *
 * Invariants: it counts only the time for which this process has seen no new run, so neither a
 * wrong clock nor a time without power counts. Only a new run ends a stop, and no restart does.
 */
import type { Disk, NodeDisks } from "@cfs/api";
import { staleHealthMs } from "@cfs/api/disk-texts";
import { idleText } from "./readings.ts";
import type { Readings } from "./readings.ts";
import { asleepText } from "./smartctl-output.ts";

type State = NodeDisks["collector"];

/** A run counts if it has read a disk, or left one asleep. One without smartctl does neither. */
const hasWorked = ({ readings }: Readings): boolean => readings.some(({ whyUnread }) => ["", asleepText, idleText].includes(whyUnread));

export class CollectorWatch {
  /** The time in the file only tells one run from another. */
  #last: { readonly runMs: number | undefined; readonly workedMs: number } | null = null;

  /** `disks`: those of the drives. `nowMs` is monotonic. */
  look(before: State, file: Readings | null, disks: readonly Disk[], nowMs: number): State {
    const { runMs, workedMs } = this.#last ?? { runMs: file?.collectedMs, workedMs: nowMs };
    const isNewRun = file !== null && file.collectedMs !== runMs && hasWorked(file);
    this.#last = { runMs: file?.collectedMs, workedMs: isNewRun ? nowMs : workedMs };
    if (file?.isOff === true) return "off";
    if (isNewRun) return undefined;
    if (before === "off") return before;
    if (!disks.some(({ health, goneMs }) => health !== null && goneMs === 0)) return undefined;
    return nowMs - workedMs > staleHealthMs ? "stopped" : before;
  }
}

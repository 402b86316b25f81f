/**
 * Descriptors of block devices whose reads and writes use NVMe passthrough and write streams, where
 * the machine offers them (docs/internals/passthrough.md).
 *
 * Invariant: a lane is forgotten before its descriptor is closed. Otherwise requests for the next
 * file with that number would reach the device.
 */
import { CfsError, errnoName } from "@cfs/core";
import { loadAddon } from "./binding.ts";
import { descriptorCalls } from "./descriptor.ts";

interface LaneProblems {
  readonly passthrough?: string;
  readonly streams?: string;
}

interface LaneAddon {
  laneOpen(fd: number, isRested: boolean, hasRing: boolean): Promise<void>;
  laneProblems(fd: number): LaneProblems;
  laneForget(fd: number): void;
}

export interface DeviceLane {
  /**
   * A duplicate of the device's descriptor. Requests for it take the best way. The caller closes
   * it, after `forget`, and when no request is in flight.
   */
  readonly fd: number;
  /**
   * For people: why not, in a short plain clause. Null if it is in use. A problem can appear later,
   * when the device refuses a request.
   */
  readonly passthroughProblem: string | null;
  readonly streamsProblem: string | null;
  /** Makes `fd` an ordinary descriptor. Requests in flight go on. It may be called twice. */
  forget(): void;
}

/**
 * `stream`: 0 for new data, 1 for data that has rested. `hasRing`: false if the caller's engine is
 * threads. It never writes to the device, never blocks the event loop, and rejects only if the
 * descriptor cannot be duplicated.
 */
export async function openDeviceLane(fd: number, stream: 0 | 1, hasRing: boolean): Promise<DeviceLane> {
  const addon = loadAddon() as LaneAddon;
  const own = descriptorCalls().fdDuplicate(fd);
  if (own < 0) throw CfsError.fromErrno(-own, `the descriptor ${fd} of a device cannot be duplicated (${errnoName(-own)})`);
  await addon.laneOpen(own, stream === 1, hasRing);
  /** Set by `forget`. From then on the number may belong to another lane. */
  let lastProblems: LaneProblems | null = null;
  const problems = (): LaneProblems => lastProblems ?? addon.laneProblems(own);
  return {
    fd: own,
    get passthroughProblem() {
      return problems().passthrough ?? null;
    },
    get streamsProblem() {
      return problems().streams ?? null;
    },
    forget() {
      if (lastProblems !== null) return;
      lastProblems = problems();
      addon.laneForget(own);
    },
  };
}

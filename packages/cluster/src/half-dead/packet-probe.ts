/**
 * Finds out whether large packets pass between this node and another one.
 *
 * A large call travels on a stream of its own. While it is late, small calls go beside it. Load
 * delays both, so only small calls that return quickly count against the node.
 */
import { isDefect, pause, stretchOf, waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";

export interface PacketProbeParts {
  readonly sendLarge: () => Promise<unknown>;
  readonly sendSmall: () => Promise<unknown>;
  readonly onLate: () => void;
  readonly isWanted: () => boolean;
  readonly clock: Clock;
}

const stepMs = 250;
/** So many steps in a row. TCP has repeated a single lost packet twice by then. */
const quickStepsMin = 5;
/** Small calls can be stuck behind a large one. Membership finds a dead node sooner than this. */
const silentStepsMax = 20;

interface Call {
  state: "open" | "answered" | "failed";
  readonly ended: Promise<unknown>;
}

function follow(answer: Promise<unknown>): Call {
  const fail = (reason: unknown): void => {
    if (isDefect(reason)) throw reason;
    call.state = "failed";
  };
  const call: Call = { state: "open", ended: answer.then(() => (call.state = "answered"), fail) };
  return call;
}

/** "unknown": the node has rejected the call at once, or nobody wants the result any more. */
export async function probePackets(parts: PacketProbeParts): Promise<"passed" | "lost" | "unknown"> {
  const { sendLarge, sendSmall, onLate, isWanted, clock } = parts;
  let large = follow(sendLarge());
  await waitAtMost(clock, stepMs, large.ended);
  if (large.state !== "open") return large.state === "answered" ? "passed" : "unknown";
  onLate();
  let small: Call | null = null;
  for (let [quickSteps, silentSteps] = [0, 0]; isWanted();) {
    if (quickSteps >= quickStepsMin * stretchOf(clock) || silentSteps >= silentStepsMax * stretchOf(clock)) return "lost";
    // The handshake of a new connection has large packets too, and a shorter time limit.
    const isLargeNew = large.state === "failed";
    if (isLargeNew) large = follow(sendLarge());
    const before: Call | null = small;
    if (small?.state !== "open") small = follow(sendSmall());
    await pause(clock, stepMs);
    if (large.state === "answered") return "passed";
    if (large.state === "failed" && isLargeNew) break;
    quickSteps = small.state === "answered" && small !== before ? quickSteps + 1 : 0;
    silentSteps = small.state === "answered" ? 0 : silentSteps + 1;
  }
  return "unknown";
}

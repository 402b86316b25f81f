/**
 * Waits until a server that was told to stop is gone, so that the next command may start it again:
 * its process where that can be seen (drives and port are free then), its port where it is on
 * another machine.
 */
import { createConnection } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError, hasEnded, SteadyClock, systemClock } from "@cfs/core";
import type { ShutdownReply } from "@cfs/api";
import { pidSpace } from "@cfs/rpc";
import { type Address, formatAddress } from "../input/parse.ts";

const pollMs = 50;
const connectTimeoutMs = 1_000;

function isClosed({ host, port }: Address): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection({ host, port, timeout: connectTimeoutMs });
    const end = (isGone: boolean): void => {
      socket.destroy();
      resolve(isGone);
    };
    socket.once("connect", () => end(false));
    socket.once("error", () => end(true));
    socket.once("timeout", () => end(true));
  });
}

/** `reply` is what the server said before it began to stop. */
export async function untilServerEnded(server: Address, reply: ShutdownReply, timeoutMs: number, signal: AbortSignal): Promise<void> {
  const isVisible = reply.pid > 0 && reply.pidSpace !== "" && reply.pidSpace === pidSpace();
  using clock = new SteadyClock(systemClock());
  while (!(isVisible ? hasEnded(reply.pid) : await isClosed(server))) {
    if (clock.monotonicMs() > timeoutMs) {
      throw new CfsError("TIMED_OUT", `${formatAddress(server)} still runs, ${Math.round(timeoutMs / 1000)} s after the request to stop`, {
        details: { next: isVisible ? `see the log of process ${reply.pid}` : "see its log" },
      });
    }
    await delay(pollMs, undefined, { signal });
  }
}

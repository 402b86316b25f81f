/** Counts and times NBD requests, for metrics. A gateway without metrics has no meter. */
import { type CallFigures, type CallGroup, type CfsError, type Clock, errnoName } from "@cfs/core";
import { command, errnoOf } from "./protocol.ts";
import type { Request } from "./replies.ts";

const kinds: Readonly<Record<number, readonly [name: string, group: CallGroup]>> = {
  [command.read]: ["read", "read"],
  [command.write]: ["write", "write"],
  [command.flush]: ["flush", "sync"],
  [command.trim]: ["trim", "write"],
  [command.writeZeroes]: ["write_zeroes", "write"],
  [command.blockStatus]: ["block_status", "metadata"],
  [command.resize]: ["resize", "metadata"],
};

export class RequestMeter {
  readonly #figures: CallFigures;
  readonly #clock: Clock;
  /** Only those under way, which each connection limits. */
  readonly #beganMs = new Map<Request, number>();

  constructor(figures: CallFigures, clock: Clock) {
    this.#figures = figures;
    this.#clock = clock;
  }

  begin(request: Request): void {
    this.#beganMs.set(request, this.#clock.monotonicMs());
  }

  end(request: Request, error: CfsError | null): void {
    const beganMs = this.#beganMs.get(request);
    if (beganMs === undefined) return;
    this.#beganMs.delete(request);
    const [name, group] = kinds[request.type] ?? ["other", "metadata"];
    this.#figures.count(name, group, this.#clock.monotonicMs() - beganMs, error && errnoName(errnoOf(error)));
    if (error !== null) return;
    if (request.type === command.read) this.#figures.readBytes += request.lengthBytes;
    if (request.type === command.write) this.#figures.writtenBytes += request.lengthBytes;
  }
}

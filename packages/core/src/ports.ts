/**
 * The ports that cores and drivers take instead of the machine: clock, randomness, logs.
 *
 * Only the composition roots (server, client, cli) and tests construct the real ones.
 */
import type { Patience } from "./patience.ts";
import type { WorkWatches } from "./work-watch.ts";

/**
 * Wall time is for what people see, above all the times of files; it may jump. Monotonic time is
 * for every wait and deadline.
 */
export interface Clock {
  /** Nanoseconds since 1970 as seconds and the rest. */
  wallTime(): { readonly sec: number; readonly nsec: number };
  /** Milliseconds since some fixed moment, never backwards, with fractions. It counts a suspend. */
  monotonicMs(): number;
  /**
   * Calls back once after `delayMs`; the returned function cancels. Does not keep the process
   * alive. A "loose" timer may come up to 125 ms earlier or later, to share a wake-up with others.
   */
  after(delayMs: number, callback: () => void, pace?: "loose"): () => void;
  /** Only the steady clock of a server has it. Without it, time limits are fixed. */
  readonly patience?: Patience | undefined;
  /** Only the clock of a server has it: how long its background work has waited. */
  readonly watches?: WorkWatches | undefined;
  /** Only the clock of a cluster has it. Without it, the wall time counts as right. */
  bounds?(): TimeBounds;
}

/** The true time lies between these, in whole milliseconds since 1970. They are equal as a rule. */
export interface TimeBounds {
  readonly earliestMs: number;
  readonly latestMs: number;
}

export interface Random {
  /** 0 inclusive to 1 exclusive. */
  next(): number;
  /** Fills `target` and returns it. */
  bytes(target: Uint8Array): Uint8Array;
}

export type LogFields = Readonly<Record<string, string | number | boolean | null>>;

/** Constant message plus fields; never interpolated data. */
export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
}

export const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} };

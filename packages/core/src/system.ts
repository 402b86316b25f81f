/**
 * The real clock, randomness and log sink: what the composition roots hand to everything else.
 * Nothing but a root calls these.
 */
import { randomFillSync } from "node:crypto";
import { writeSync } from "node:fs";
import { uptime } from "node:os";
import { looseDelayMs } from "./loose-delay.ts";
import type { Clock, LogFields, Logger, Random } from "./ports.ts";
import { jsonText } from "./shown-text.ts";
import { SleepCounter } from "./sleep-counter.ts";

type Time = ReturnType<Clock["wallTime"]>;

/** To the millisecond. Asked anew each time: the machine's clock may be set while we run. */
function dateTime(): Time {
  const ms = Date.now();
  const sec = Math.floor(ms / 1000);
  return { sec, nsec: (ms - sec * 1000) * 1_000_000 };
}

/** The whole milliseconds by which Node runs timers, shifted so that processes wake in turn. */
function timerMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n) + 37 * process.pid;
}

/** All clocks of a process share it, so they agree. */
let sleeps: SleepCounter | null = null;

/** `wallTime`: what files are stamped with, by processes that do so (fileTime of @cfs/native). */
export function systemClock(wallTime: () => Time = dateTime): Clock {
  const counter = (sleeps ??= new SleepCounter({
    awakeMs: () => performance.now(),
    wallMs: () => Date.now(),
    uptimeMs: () => 1000 * uptime(),
  }));
  return {
    wallTime,
    monotonicMs: () => counter.nowMs(),
    after: (delayMs, callback, pace) => {
      const timer = setTimeout(callback, pace === "loose" ? looseDelayMs(timerMs(), delayMs) : delayMs);
      timer.unref();
      return () => clearTimeout(timer);
    },
  };
}

export function systemRandom(): Random {
  return {
    next: () => {
      const bytes = randomFillSync(new Uint32Array(2));
      return (((bytes[0] as number) >>> 5) * 0x400_0000 + ((bytes[1] as number) >>> 6)) / 2 ** 53;
    },
    bytes: (target) => randomFillSync(target),
  };
}

/**
 * Writes to standard error, where logs go, and never fails: a full disk or a reader that went away
 * must not end a server or a mount. What cannot be written is lost.
 */
export function writeToStderr(text: string): void {
  try {
    writeSync(2, text);
  } catch {
    // Nobody is left to whom this could be reported.
  }
}

export const logLevels = ["debug", "info", "warn", "error"] as const;
export type LogLevel = (typeof logLevels)[number];

/**
 * One JSON object per line: time, level, message, fields. `least` and what is above it is written.
 */
export function jsonLogger(write: (line: string) => void, least: LogLevel): Logger {
  const from = logLevels.indexOf(least);
  const log = (level: LogLevel, message: string, fields?: LogFields): void => {
    if (logLevels.indexOf(level) < from) return;
    const time = new Date().toISOString();
    write(`${jsonText({ time, level, message, ...fields })}\n`);
  };
  return {
    debug: (message, fields) => log("debug", message, fields),
    info: (message, fields) => log("info", message, fields),
    warn: (message, fields) => log("warn", message, fields),
    error: (message, fields) => log("error", message, fields),
  };
}

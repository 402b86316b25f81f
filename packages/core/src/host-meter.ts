/**
 * CPU, memory and load of this machine, for the reports that a process sends anyway.
 *
 * Invariant: it has no timer. It measures when it is read, and at most every few seconds.
 */
import { readFileSync } from "node:fs";
import { availableParallelism, freemem, loadavg, totalmem } from "node:os";
import type { Clock } from "./ports.ts";

/** Of the whole machine, also inside a container. */
export interface HostFigures {
  readonly coreCount: number;
  /** From 0 to 1, of all cores, since the measurement before. The first one is since the boot. */
  readonly cpuShare: number;
  readonly memoryBytes: number;
  /** Without caches that the kernel can drop. */
  readonly memoryUsedBytes: number;
  /** The load average of one minute. */
  readonly load: number;
}

const keptMs = 4_000;

/** `os.cpus()` would read a file for each core. */
function readStat(): string {
  try {
    return readFileSync("/proc/stat", "latin1");
  } catch {
    // A sandbox can hide it, and a process can be out of descriptors.
    return "";
  }
}

export class HostMeter {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #read: () => string;
  #ticks = { all: 0, idle: 0 };
  #last: HostFigures | null = null;
  #measuredMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, "monotonicMs">, read: () => string = readStat) {
    this.#clock = clock;
    this.#read = read;
  }

  /** Null if the kernel does not tell. */
  get now(): HostFigures | null {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#measuredMs < keptMs) return this.#last;
    this.#measuredMs = nowMs;
    this.#last = this.#measure();
    return this.#last;
  }

  #measure(): HostFigures | null {
    const text = this.#read();
    // user, nice, system, idle, iowait, irq, softirq, steal. The time of guests is part of user.
    const line = /^cpu +((?:\d{1,20} ){7}\d{1,20})/.exec(text)?.[1];
    if (line === undefined) return null;
    const columns = line.split(" ").map(Number);
    const before = this.#ticks;
    this.#ticks = { all: columns.reduce((sum, ticks) => sum + ticks), idle: (columns[3] ?? 0) + (columns[4] ?? 0) };
    const passed = this.#ticks.all - before.all;
    const busy = passed - (this.#ticks.idle - before.idle);
    const memoryBytes = totalmem();
    return {
      coreCount: text.match(/^cpu\d/gm)?.length ?? availableParallelism(),
      // The count of iowait can go down.
      cpuShare: passed <= 0 ? 0 : Math.min(1, Math.max(0, busy / passed)),
      memoryBytes,
      memoryUsedBytes: Math.max(0, memoryBytes - freemem()),
      load: loadavg()[0] ?? 0,
    };
  }
}

/** Limits, weights and targets, and what nodes tell the coordinator about them. Plain data. */

/** A figure that is 0 is not set. */
export interface RateRule {
  /** From `tenantKey` or `clientKey`, or `backgroundKey`. */
  readonly key: string;
  readonly bytesPerSecond: number;
  readonly operationsPerSecond: number;
  readonly weight: number;
  readonly latencyTargetMs: number;
}

export const weightDefault = 100;
export const backgroundKey = "background";

export function tenantKey(id: string): string {
  return `tenant:${id}`;
}

/** `name`: the id of its certificate. Without certificates: the name of its host. */
export function clientKey(name: string): string {
  return `client:${name}`;
}

export function isClientKey(key: string): boolean {
  return key.startsWith(clientKey(""));
}

export function ownerOfKey(key: string): { kind: "tenant" | "client" | "background"; id: string } {
  if (key === backgroundKey) return { kind: "background", id: "" };
  return { kind: isClientKey(key) ? "client" : "tenant", id: key.slice(key.indexOf(":") + 1) };
}

export function isLimited({ bytesPerSecond, operationsPerSecond }: RateRule): boolean {
  return bytesPerSecond > 0 || operationsPerSecond > 0;
}

export interface RateCounts {
  bytes: number;
  operations: number;
  /** The time that work has waited for a limit, summed over the connections. */
  heldMs: number;
  /** Reads and changes whose latency was taken, and those of them above the target. */
  timedCount: number;
  slowCount: number;
}

export function noCounts(): RateCounts {
  return { bytes: 0, operations: 0, heldMs: 0, timedCount: 0, slowCount: 0 };
}

/** What one node has done under one rule since its last report. */
export interface RateUse extends Readonly<RateCounts> {
  readonly key: string;
  /** Work has waited for this limit. */
  readonly isHungry: boolean;
  /** The mounts that have sent something in the last seconds. */
  readonly mountCount: number;
}

/** The answer to a `RateUse`. */
export interface RateBalance {
  readonly key: string;
  /** What all nodes together may spend now. A debt is negative. */
  readonly bytes: number;
  readonly operations: number;
  /** So many nodes divide the balance and the rate. */
  readonly nodeCount: number;
  readonly mountCount: number;
}

/** After a pause, the work of this time may begin at once. It covers two rounds of reports. */
export const burstMs = 200;

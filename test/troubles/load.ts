/** Runs the programs of src/load.py on a mount, measures their stalls and verifies their data. */
import { randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Mount, Site } from "./site.ts";

const program = fileURLToPath(new URL("src/load.py", import.meta.url));
const allKinds = ["small", "large", "reread", "clone"] as const;
type Kind = "small" | "large" | "bulk" | "reread" | "clone";

export class Load {
  readonly #site: Site;
  readonly #mount: Mount;
  readonly #kinds: readonly Kind[];
  readonly #name: string = randomUUID();
  readonly #ended: Promise<unknown>;
  #failure: Error | null = null;

  constructor(site: Site, mount: Mount, kinds: readonly Kind[] = allKinds) {
    this.#site = site;
    this.#mount = mount;
    this.#kinds = kinds;
    for (const kind of kinds) writeFileSync(this.#file(kind), "");
    this.#ended = this.#all("run").catch((reason: unknown) => (this.#failure = reason as Error));
  }

  #file(suffix: string): string {
    return join(this.#site.base, `${this.#name}.${suffix}`);
  }

  async #all(action: "run" | "verify"): Promise<void> {
    const place = (kind: Kind): string => join(this.#mount.path, `${this.#name}-${kind}`);
    await Promise.all(
      this.#kinds.map((kind) => this.#site.must("python3", program, action, kind, place(kind), this.#file(kind), this.#file("stop"))),
    );
  }

  #durationsMs(kind: Kind): number[] {
    if (this.#failure !== null) throw this.#failure;
    return readFileSync(this.#file(kind), "utf8").split("\n").slice(0, -1).map(Number);
  }

  /** Waits until each program has begun and finished a step, and so many small files are synced. */
  async goesOn(smallFiles = 10, kinds: readonly Kind[] = this.#kinds): Promise<void> {
    const goals = kinds.map((kind) => ({ kind, count: this.#durationsMs(kind).length + (kind === "small" ? smallFiles : 2) }));
    await this.#site.until("the programs go on", () => goals.every(({ kind, count }) => this.#durationsMs(kind).length >= count));
  }

  /**
   * Returns how long each small file took from its create to its fsync, during and after `work`.
   */
  async measure(work: () => Promise<unknown>): Promise<number[]> {
    const before = this.#durationsMs("small").length;
    await work();
    await this.goesOn();
    return this.#durationsMs("small").slice(before);
  }

  async stallMs(work: () => Promise<unknown>): Promise<number> {
    return percentile(await this.measure(work), 100);
  }

  async stop(): Promise<void> {
    writeFileSync(this.#file("stop"), "");
    await this.#ended;
    if (this.#failure !== null) throw this.#failure;
  }

  /** Stops the programs, and reads all that they synced through a mount without caches. */
  async verify(): Promise<void> {
    await this.stop();
    await this.#mount.remount();
    await this.#all("verify");
  }
}

export function percentile(values: readonly number[], percent: number): number {
  return Math.round(values.toSorted((one, other) => one - other)[Math.ceil((values.length * percent) / 100) - 1] ?? 0);
}

/** Prints durations. No test asserts them, because the machine may be loaded. */
export function report(what: string, ...valuesMs: readonly number[]): void {
  const spread = valuesMs.length > 1 ? ` at most, median ${percentile(valuesMs, 50)} ms, ${valuesMs.length} rounds` : "";
  console.info(`${what}: ${percentile(valuesMs, 100)} ms${spread}`);
}

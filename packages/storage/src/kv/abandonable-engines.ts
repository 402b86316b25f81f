/**
 * A filter over the engines of a state store by which a copy on a drive that hangs holds up nobody
 * once it is no member any more (device/abandonment.ts).
 *
 * Invariant: as long as an engine may have a directory open, `released` says so, and nobody else
 * opens one there.
 */
import type { CfsError } from "@cfs/core";

import { Abandonment } from "../device/abandonment.ts";
import type { Engine, EngineMaker } from "./kv-options.ts";
import type { EngineOptions } from "./rocks-engine.ts";

export class AbandonableEngines implements EngineMaker {
  readonly #engines: EngineMaker;
  readonly #waits = new Abandonment();
  /** By directory: what goes on there although nobody uses it any more. */
  readonly #leaving = new Map<string, Promise<void>>();
  /** By directory: the open snapshots of its newest engine. */
  readonly #snapshots = new Map<string, Set<unknown>>();

  constructor(engines: EngineMaker) {
    this.#engines = engines;
  }

  abandon(directory: string, reason: CfsError): void {
    this.#waits.abandon(directory, reason);
  }

  restore(directory: string): void {
    this.#waits.restore(directory);
  }

  /**
   * Null when an engine can be opened there; else resolves when the last one has closed, which on a
   * drive that hangs may be never.
   */
  released(directory: string): Promise<void> | null {
    return this.#leaving.get(directory) ?? null;
  }

  hasSnapshots(directory: string): boolean {
    return (this.#snapshots.get(directory)?.size ?? 0) > 0;
  }

  open(directory: string, options: EngineOptions): Promise<Engine> {
    const opening = Promise.withResolvers<void>();
    return this.#waits.run(directory, async () => this.#filtered(await this.#engines.open(directory, options)), {
      onGivenUp: () => this.#leave(directory, opening.promise),
      onLate: (engine) => {
        if (engine === null) opening.resolve();
        else engine.close().then(opening.resolve, opening.resolve);
      },
    });
  }

  destroy(directory: string): Promise<void> {
    const destroying = Promise.withResolvers<void>();
    return this.#waits.run(directory, () => this.#engines.destroy(directory), {
      onGivenUp: () => this.#leave(directory, destroying.promise),
      onLate: () => destroying.resolve(),
    });
  }

  #leave(directory: string, work: Promise<void>): void {
    const ended = work
      .catch(() => undefined)
      .finally(() => {
        if (this.#leaving.get(directory) === ended) this.#leaving.delete(directory);
      });
    this.#leaving.set(directory, ended);
  }

  #filtered(engine: Engine): Engine {
    const { directory } = engine;
    const snapshots = new Set<unknown>();
    this.#snapshots.set(directory, snapshots);
    return {
      directory,
      get: (key) => engine.get(key),
      isInMemory: (key) => engine.isInMemory(key),
      getMany: (keys) => this.#waits.run(directory, () => engine.getMany(keys)),
      marker: () => engine.marker(),
      scan: (...range) => this.#waits.run(directory, () => engine.scan(...range)),
      page: (request) => this.#waits.run(directory, () => engine.page(request)),
      write: (...batch) => this.#waits.run(directory, () => engine.write(...batch)),
      close: () => this.#close(engine),
      snapshot: () => {
        const snapshot = engine.snapshot();
        snapshots.add(snapshot);
        return {
          get: (key) => snapshot.get(key),
          scan: (...range) => this.#waits.run(directory, () => snapshot.scan(...range)),
          page: (request) => this.#waits.run(directory, () => snapshot.page(request)),
          close: () => {
            snapshots.delete(snapshot);
            return this.#waits.run(directory, () => snapshot.close()).catch(() => undefined); // The engine closes it too.
          },
        };
      },
    };
  }

  /** Begins in any case, and is waited for only as long as the directory is. */
  async #close(engine: Engine): Promise<void> {
    const { directory } = engine;
    const closing = engine.close();
    this.#leave(directory, closing);
    await this.#waits
      .run(directory, () => closing)
      .catch((reason: unknown) => {
        if (this.#waits.reasonFor(directory) === null) throw reason;
      });
  }
}

/** The parts of an engine that say how long files stay: retention, and cache directories. */
import type { Clock } from "@cfs/core";
import type { Sharing } from "@cfs/session/server";
import type { Shards } from "../../shards/shards.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import type { Views } from "../../shards/views/views.ts";
import { CacheFiles } from "./cache-files.ts";
import { Caches } from "./caches.ts";
import type { CachesParts } from "./caches.ts";
import { DefaultLocks } from "./default-locks.ts";
import { KeptDirectories } from "./kept-directories.ts";
import { Retention } from "./retention.ts";
import { ServerLeases } from "./server-leases.ts";

export interface KeepParts extends Pick<CachesParts, "usage"> {
  readonly shards: Shards;
  readonly sharing: Sharing;
  readonly views: Views;
  readonly snapshots: Snapshots;
  readonly clock: Clock;
}

export class Keep {
  readonly directories: KeptDirectories;
  readonly retention: Retention;
  readonly defaults: DefaultLocks;
  readonly cacheFiles: CacheFiles;
  readonly caches: Caches;
  readonly leases: ServerLeases;
  readonly #shards: Shards;

  constructor(given: KeepParts) {
    const parts = { ...given, leases: new ServerLeases(given) };
    this.#shards = parts.shards;
    this.leases = parts.leases;
    this.directories = new KeptDirectories(parts);
    this.retention = new Retention(parts);
    this.defaults = new DefaultLocks({ ...parts, retention: this.retention });
    this.cacheFiles = new CacheFiles(parts);
    this.caches = new Caches({ ...parts, files: this.cacheFiles, directories: this.directories });
  }

  async retentionStep(): Promise<void> {
    if (this.#shards.team.isCoordinator) await this.directories.settle();
    await this.retention.endDates();
    await this.defaults.round();
  }

  async cacheStep(): Promise<void> {
    await this.cacheFiles.storeUses();
    if (this.#shards.team.isCoordinator) await this.caches.round();
  }

  close(): void {
    this.retention.walk.close();
    this.caches.walk.close();
    this.leases.close();
  }
}

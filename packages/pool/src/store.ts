/** The parts of an open pool that commits, files and jobs share. */
import type { Clock, Logger } from "@cfs/core";
import type { Catalog } from "./catalog/catalog.ts";
import type { ContentFiles } from "./catalog/content-files.ts";
import type { Config } from "./config.ts";
import type { Drives } from "./drives/drives.ts";
import type { Mirror } from "./drives/mirror.ts";
import type { PoolDisks } from "./drives/pool-disks.ts";
import type { Space } from "./drives/space.ts";
import type { Buffers } from "./parity/buffers.ts";
import type { Recovery } from "./parity/recovery.ts";
import type { RedoLog } from "./parity/redo-log.ts";

export interface Store {
  readonly config: Config;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly catalog: Catalog;
  readonly content: ContentFiles;
  readonly drives: Drives;
  readonly disks: PoolDisks;
  readonly mirror: Mirror;
  readonly space: Space;
  readonly buffers: Buffers;
  readonly recovery: Recovery;
  readonly redo: RedoLog;
}

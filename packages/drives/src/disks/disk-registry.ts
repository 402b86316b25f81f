/**
 * The last known disks of this node and, on a voter, of all others. `disks.json` keeps them: each
 * drive has those of its node, and three drives have all.
 *
 * Invariant: the files are hints, and nobody waits long for a drive here.
 */
import type { Disk, NodeDisks } from "@cfs/api";
import { CfsError, waitAtMost } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { decodeNodeDisks, encodeNodeDisks, textOf, withoutFigures } from "@cfs/disks";
import type { DrivePlace } from "@cfs/disks";
import { mustBeInPlace } from "../local/in-place.ts";
import { writePrivate } from "../local/private-file.ts";

export interface DiskRegistryParts {
  readonly self: number;
  /** The drives that are in service now. One that returns is a new object. */
  readonly open: readonly DrivePlace[];
  readonly clock: Clock;
  readonly logger: Logger;
}

const fileName = "disks.json";
const wholeCopies = 3;
const waitMs = 1_000;
/** In a large cluster some temperature changes all the time. */
const figuresDelayMs = 600_000;
const retryMs = 60_000;

export class DiskRegistry {
  readonly #parts: DiskRegistryParts;
  readonly #byNode = new Map<number, NodeDisks>();
  readonly #copies = new WeakMap<DrivePlace, { edition: string; dueMs: number }>();
  #writing: Promise<void> | null = null;
  /** Of the records of other nodes. */
  #edition = 0;
  #editionDueMs = Number.POSITIVE_INFINITY;

  constructor(parts: DiskRegistryParts) {
    this.#parts = parts;
  }

  /** The start of the server has just read from these drives. */
  async read(): Promise<void> {
    for (const { path } of [...this.#parts.open]) this.merge(decodeNodeDisks(await textOf(`${path}/${fileName}`)));
  }

  get all(): readonly NodeDisks[] {
    return [...this.#byNode.values()];
  }

  of(node: number): NodeDisks | undefined {
    return this.#byNode.get(node);
  }

  disksOf({ node, driveId }: { readonly node: number; readonly driveId: string }): readonly Disk[] {
    return this.of(node)?.drives.find((one) => one.driveId === driveId)?.disks ?? [];
  }

  /** From the node itself, so it counts whatever its version is. */
  set(record: NodeDisks): void {
    const delayMs = withoutFigures(record) === withoutFigures(this.of(record.node)) ? figuresDelayMs : 0;
    this.#byNode.set(record.node, record);
    if (record.node !== this.#parts.self) this.#editionDueMs = Math.min(this.#editionDueMs, this.#parts.clock.monotonicMs() + delayMs);
  }

  /** From a file, or by way of the coordinator. */
  merge(records: readonly NodeDisks[]): void {
    for (const record of records) if (record.version > (this.of(record.node)?.version ?? 0)) this.set(record);
  }

  /** Forgets the servers that have left the cluster. */
  keepOnly(nodes: readonly number[]): void {
    const kept = new Set([this.#parts.self, ...nodes]);
    for (const node of this.#byNode.keys()) if (!kept.has(node)) this.#byNode.delete(node);
  }

  /** Writes what is due. Never rejects. */
  save(): Promise<void> {
    this.#writing ??= this.#writeAll().finally(() => (this.#writing = null));
    return this.#writing;
  }

  async #writeAll(): Promise<void> {
    const { self, open, clock, logger } = this.#parts;
    if (!this.all.some(({ drives }) => drives.some(({ disks }) => disks.length > 0))) return;
    if (clock.monotonicMs() >= this.#editionDueMs) [this.#edition, this.#editionDueMs] = [this.#edition + 1, Number.POSITIVE_INFINITY];
    for (const [index, drive] of [...open].entries()) {
      // A write that hangs holds one of the few threads for files, and all drives may hang.
      if (open.some((one) => this.#copies.get(one)?.dueMs === Number.POSITIVE_INFINITY)) return;
      const edition = `${this.of(self)?.version} ${index < wholeCopies && this.#edition}`;
      const last = this.#copies.get(drive);
      if (last !== undefined && (last.edition === edition || clock.monotonicMs() < last.dueMs)) continue;
      this.#copies.set(drive, { edition: "", dueMs: Number.POSITIVE_INFINITY });
      const text = encodeNodeDisks(this.all.filter(({ node }) => index < wholeCopies || node === self));
      const write = async (): Promise<void> => {
        try {
          await mustBeInPlace(drive);
          await writePrivate(`${drive.path}/${fileName}`, text);
          this.#copies.set(drive, { edition, dueMs: Number.NEGATIVE_INFINITY });
        } catch (reason) {
          this.#copies.set(drive, { edition: "", dueMs: clock.monotonicMs() + retryMs });
          logger.debug("the list of disks was not written", { path: drive.path, reason: CfsError.from(reason).message });
        }
      };
      await waitAtMost(clock, waitMs, write());
    }
  }

  async flush(): Promise<void> {
    await this.#writing;
    if (Number.isFinite(this.#editionDueMs)) this.#editionDueMs = Number.NEGATIVE_INFINITY;
    await this.save();
  }
}

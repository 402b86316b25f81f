/**
 * The drives of a pool, and which of them are offline.
 *
 * Invariant: each commit first reads all labels. So the pool never writes to the empty mount point
 * of a drive that was removed.
 */
import { constants } from "node:os";
import { assert, CfsError, isInside, type Logger } from "@cfs/core";
import type { Body } from "../catalog/body.ts";
import type { Catalog } from "../catalog/catalog.ts";
import { errnoText, refusal } from "../refusal.ts";
import { Drive } from "./drive.ts";
import { readLabels } from "./label.ts";

const { EIO, EROFS, ENXIO, ENODEV, ENOTCONN, ESTALE } = constants.errno;
/** Other errors, such as a full drive, concern one file. */
const errorsOfDrives: ReadonlySet<number> = new Set([EIO, EROFS, ENXIO, ENODEV, ENOTCONN, ESTALE]);

export class Drives {
  readonly #catalog: Catalog;
  readonly #logger: Logger;
  all: readonly Drive[] = [];
  data: readonly Drive[] = [];
  /** By level. */
  parity: readonly Drive[] = [];
  #byColumn = new Map<number, Drive>();

  constructor(catalog: Catalog, logger: Logger) {
    this.#catalog = catalog;
    this.#logger = logger;
    this.set(catalog.header.drives.map((record) => new Drive(record)));
  }

  set(drives: readonly Drive[]): void {
    this.data = drives.filter(({ record }) => record.role === "data");
    this.parity = drives.filter(({ record }) => record.role === "parity");
    this.all = [...this.data, ...this.parity];
    this.#byColumn = new Map(this.data.map((drive) => [drive.record.index, drive]));
    this.#catalog.header.drives = this.all.map(({ record }) => record);
  }

  get online(): Drive[] {
    return this.all.filter((drive) => drive.isOnline);
  }

  get offlineCount(): number {
    return this.all.reduce((count, drive) => count + Number(!drive.isOnline), 0);
  }

  /** Whether some data needs a missing drive. A drive that is being rebuilt counts as out. */
  get needReturn(): boolean {
    if (this.offlineCount === 0) return false;
    const { absentCounts, stripes } = this.#catalog;
    const data = this.data.filter(({ isOnline, record }) => !isOnline || (absentCounts[record.index] !== 0 && record.formerRoot === null));
    return data.length > this.parity.filter(({ isOnline, record }) => isOnline && stripes.staleCount(record.index) === 0).length;
  }

  of({ column }: { readonly column: number }): Drive {
    const drive = this.#byColumn.get(column);
    assert(drive !== undefined, "a drive stays as long as something is on it");
    return drive;
  }

  /** Whether the file of this body can be used. */
  have(body: Body): boolean {
    return !body.isAbsent && this.#byColumn.get(body.column)?.isOnline === true;
  }

  named(name: string): Drive {
    const drive =
      this.all.find(({ record }) => record.name === name) ?? this.all.find(({ path }) => path !== "" && path === name.replace(/\/$/, ""));
    if (drive !== undefined) return drive;
    throw refusal(
      "NOT_FOUND",
      `the pool has no drive "${name}"`,
      `its drives are: ${this.all.map(({ record }) => record.name).join(", ")}`,
    );
  }

  /** The drive of a content file, unless that is on another disk. */
  holding(file: string): Drive | undefined {
    return this.all.find(({ path }) => path !== "" && (isInside(file, path) || file === `${path}.content`));
  }

  /** Nothing is written below the empty mount point of a missing drive. */
  isOnMissingDrive(file: string): boolean {
    return this.holding(file)?.isOnline === false;
  }

  lose(drive: Drive, problem: string): void {
    if (!drive.isOnline) return;
    drive.problem = problem;
    drive.record.leftSeq ??= this.#catalog.seq;
    drive.record.mustCheckNames = drive.record.role === "data";
    drive.unlock();
    this.#logger.error("a drive is offline", { drive: drive.record.name, path: drive.path, reason: problem });
  }

  /** Takes the negative result of a write. */
  writeFailed(drive: Drive, result: number): void {
    if (errorsOfDrives.has(-result)) this.lose(drive, `a write failed: ${errnoText(result)}`);
  }

  async checkLabels(): Promise<void> {
    const drives = this.online;
    const labels = await readLabels(drives.map(({ labelPath }) => labelPath));
    for (const [index, label] of labels.entries()) {
      const drive = drives[index] as Drive;
      if (label.kind !== "label") this.lose(drive, label.problem);
      else if (label.id !== drive.record.id) this.lose(drive, "another drive is in its place");
    }
  }

  async measure(drives: readonly Drive[] = this.online): Promise<void> {
    await Promise.all(drives.map((drive) => drive.measure().catch((reason: unknown) => this.lose(drive, CfsError.from(reason).text))));
  }
}

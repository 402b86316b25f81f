/**
 * The coordinator drains a drive whose disk announces its failure, if the setting is on.
 *
 * Invariant: it decides in the turn of removals and from the table of drives. So it begins no drain
 * beside another one, also after a fail-over.
 */
import { isFailing } from "@cfs/api/disk-texts";
import { Periodic, wallMs } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { takesData } from "@cfs/drives";
import type { Census, Ports } from "@cfs/engine";
import { whyNoAutoDrain } from "./auto-drain-rules.ts";
import type { ClusterDrives } from "./cluster-drives.ts";
import { whyNeeded } from "./drive-removal.ts";
import type { NodeReports } from "./node-reports.ts";

export interface AutoDrainParts {
  readonly engine: Ports<"shards" | "table" | "segments" | "overview" | "capacity">;
  readonly drives: Pick<ClusterDrives, "members" | "moves" | "drainChosen">;
  readonly reports: Pick<NodeReports, "disks" | "of">;
  readonly isUp: (node: number) => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

const lookMs = 5_000;

export class AutoDrain {
  readonly #parts: AutoDrainParts;
  readonly #looks: Periodic;
  /** By failing drive, as of the last look. */
  readonly #obstacles = new Map<string, string>();

  constructor(parts: AutoDrainParts) {
    this.#parts = parts;
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "draining a failing disk failed", stuckBy: "failures" }, () =>
      this.#look(),
    );
    this.#looks.start();
  }

  get isOn(): boolean {
    return this.#parts.engine.shards.map?.spreading?.drainsFailingDisks === true;
  }

  /** Empty unless the drive waits for its drain. */
  whyNotDrained(driveId: string): string {
    return this.isOn ? (this.#obstacles.get(driveId) ?? "") : "";
  }

  async #look(): Promise<void> {
    const { engine, drives, logger } = this.#parts;
    // A drive can wait for weeks, and a new census asks all servers.
    if (this.#choose(engine.overview.census) === null) return;
    const drive = await drives.drainChosen((census) => this.#choose(census));
    if (drive !== null) logger.warn("draining a drive, because its disk announces its failure", { drive });
  }

  #choose(census: Census): string | null {
    const { engine, reports, isUp, clock } = this.#parts;
    this.#obstacles.clear();
    if (!this.isOn) return null;
    const failingDisks = reports.disks.all.flatMap(({ host, drives }) =>
      drives.flatMap(({ disks }) =>
        disks.filter((disk) => isFailing(disk) && disk.goneMs === 0).map(({ device, serial }) => `${host} ${device} ${serial}`),
      ),
    );
    if (failingDisks.length === 0) return null;
    const drives = this.#parts.drives.members.map((member) => ({ ...member, disks: reports.disks.disksOf(member) }));
    const nodes = engine.table.nodes.filter(({ state }) => state !== "removed");
    const facts = {
      drives,
      failingDiskCount: new Set(failingDisks).size,
      isAnyMoving: this.#parts.drives.moves.length > 0,
      areServersWell: nodes.every(
        ({ number, state, maintenanceUntilSec }) =>
          state === "ok" && maintenanceUntilSec === undefined && isUp(number) && reports.of(number) !== null,
      ),
      isDataWhole: engine.shards.team.isWhole && census.unreadableBytes + census.doubtfulBytes + census.degradedBytes === 0,
      nowMs: wallMs(clock),
    };
    const removal = { table: engine.segments.table, census, spaces: engine.capacity.report.drives };
    for (const drive of drives.filter((one) => takesData(one) && one.disks.some(isFailing))) {
      const why = whyNoAutoDrain(drive, facts) ?? whyNeeded(removal, ({ index }) => index === drive.index);
      if (why === null) return drive.driveId;
      this.#obstacles.set(drive.driveId, why);
    }
    return null;
  }

  close(): Promise<void> {
    return this.#looks.close();
  }
}

/**
 * Keeps the topology of each shard in step with the tables, and gives segments their spread anew
 * when labels or classes have changed. Their cohorts are the queue, so it needs no cursor.
 */
import type { Clock } from "@cfs/core";
import { cohortRange, listDerived, skipDamaged } from "@cfs/namespace";
import type { DriveSite, Topology } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { domainOf, hostOf } from "@cfs/storage";
import type { Planner } from "@cfs/storage";

interface Due {
  readonly topology: Topology;
  /** Of cohorts, each with its cursor. */
  readonly names: Map<string, string | null>;
}

const segmentsPerPage = 256;
/** A census may be due after so many. */
const pagesPerStep = 32;

/**
 * `stored` itself if it is right and complete, else its extension, else one with a new epoch.
 * `used` are the drives with fragments, of which some may have left the table.
 */
export function topologyFor(planner: Planner, stored: Topology | null, used: Iterable<number>, clock: Pick<Clock, "wallTime">): Topology {
  // A drive may get its class a moment after it has entered the table.
  const wanted = [...used, ...planner.writable.flatMap(({ index, driveClass }) => (driveClass === undefined ? [] : index))];
  // Records can outlive their topology, so an epoch must never come again.
  const empty = { epoch: Math.max((stored?.epoch ?? 0) + 1, clock.wallTime().sec), drives: new Map() };
  return (stored !== null && stored.epoch > 0 ? extended(planner, stored, wanted) : null) ?? extended(planner, empty, wanted) ?? empty;
}

/** A unit has the number of its first drive, so new names for the same units change nothing. */
function extended(planner: Planner, old: Topology, wanted: readonly number[]): Topology | null {
  const [hosts, domains] = [new Map<unknown, number>(), new Map<unknown, number>()];
  const drives = new Map<number, DriveSite>();
  for (const index of new Set([...old.drives.keys(), ...wanted])) {
    const [drive, was] = [planner.drives.get(index), old.drives.get(index)];
    let site = was ?? { host: index, domain: index, driveClass: "" };
    if (drive !== undefined) {
      site = {
        host: hosts.get(hostOf(drive)) ?? site.host,
        domain: domains.get(domainOf(drive)) ?? site.domain,
        driveClass: drive.driveClass ?? "",
      };
      if (was !== undefined && (was.host !== site.host || was.domain !== site.domain || was.driveClass !== site.driveClass)) return null;
      hosts.set(hostOf(drive), site.host);
      domains.set(domainOf(drive), site.domain);
    }
    drives.set(index, site);
  }
  const hasSplit = [hosts, domains].some((units) => new Set(units.values()).size < units.size);
  return hasSplit ? null : drives.size === old.drives.size ? old : { epoch: old.epoch, drives };
}

export class ShardSpreads {
  readonly #due = new Map<Shard, Due>();

  get isIdle(): boolean {
    return this.#due.size === 0;
  }

  /** A census has found these cohorts without a true spread. */
  note(shard: Shard, topology: Topology, names: readonly string[]): void {
    if (names.length === 0 && topology === shard.state.topology()) this.#due.delete(shard);
    else this.#due.set(shard, { topology, names: new Map(names.map((name) => [name, null])) });
  }

  async step(): Promise<void> {
    for (let count = 0; count < pagesPerStep; count++) {
      const [first] = this.#due;
      if (first === undefined) return;
      const [shard, due] = first;
      // After a failure, the next census notes it again.
      this.#due.delete(shard);
      const isAccepted = await shard.turn(() => takePage(shard, due));
      if (isAccepted === true && due.names.size > 0 && !this.#due.has(shard)) this.#due.set(shard, due);
    }
  }
}

async function takePage(shard: Shard, { topology, names }: Due): Promise<boolean> {
  const [[name, cursor] = ["", null]] = names;
  const page = name === "" ? null : await listDerived(shard.state, cohortRange(name), cursor, segmentsPerPage, skipDamaged);
  if (page === null || page.next === null) names.delete(name);
  else names.set(name, page.next);
  const segments = page?.entries.map(({ segment }) => segment.id) ?? [];
  return (await shard.run({ type: "changeSpreads", topology: cursor === null ? topology : null, segments })).errno === 0;
}

/** Adds up the reports of mounts to the lists of `cfs top`. Pure. */
import type { Load, MountLoad, PathLoad, TopReply, UserLoad } from "@cfs/api";
import { CfsError, shownInode, weightOfLoad } from "@cfs/core";
import type { InodeNumber, LoadCounts, LoadReport, LoadRow } from "@cfs/core";

export interface MountReports extends Omit<MountLoad, "load"> {
  readonly reports: readonly LoadReport[];
}

/** One inode, or one user. */
interface Sum {
  readonly key: number;
  load: Load;
  readonly uids: Map<number, number>;
}

export type Weigh = (load: Load) => number;

const none: Load = { operations: 0, readBytes: 0, writtenBytes: 0 };
const uidsMax = 8;

export function weighing(order: string): Weigh {
  if (order === "") return weightOfLoad;
  const field = new Map<string, keyof Load>([["operations", "operations"], ["read", "readBytes"], ["written", "writtenBytes"]]).get(order); // prettier-ignore
  if (field === undefined) throw new CfsError("INVALID", "the order is none of operations, read and written");
  return (load) => load[field];
}

function plus(sum: Load, counts: LoadCounts, scale = 1): Load {
  return {
    operations: sum.operations + counts.operations * scale,
    readBytes: sum.readBytes + counts.readBytes * scale,
    writtenBytes: sum.writtenBytes + counts.writtenBytes * scale,
  };
}

/** From counts to rates. Each mount has measured its own time. */
function scaleOf({ reports }: MountReports): number {
  return 1000 / Math.max(1, reports.reduce((sum, { elapsedMs }) => sum + elapsedMs, 0)); // prettier-ignore
}

export function loadOf(mount: MountReports): Load {
  return mount.reports.reduce((sum, { total }) => plus(sum, total, scaleOf(mount)), none);
}

export class LoadSums {
  readonly #mounts: readonly MountReports[];
  readonly #weigh: Weigh;
  readonly #countMax: number;
  readonly #directories: readonly Sum[];
  /** Files whose directory their mount does not know. */
  readonly #strays: readonly Sum[];
  readonly #files: readonly Sum[];

  constructor(mounts: readonly MountReports[], weigh: Weigh, countMax: number) {
    [this.#mounts, this.#weigh, this.#countMax] = [mounts, weigh, countMax];
    [this.#directories, this.#strays, this.#files] = [this.#sums("directories"), this.#sums("strays"), this.#sums("files")];
  }

  /** Their paths are needed, the most important first. */
  get inodes(): number[] {
    return [...this.#directories, ...this.#strays, ...this.#files].map(({ key }) => key);
  }

  #heaviest<Row extends { readonly load: Load }>(rows: Iterable<Row>): Row[] {
    const byWeight = (one: Row, other: Row): number =>
      this.#weigh(other.load) - this.#weigh(one.load) || weightOfLoad(other.load) - weightOfLoad(one.load);
    return [...rows].sort(byWeight).slice(0, this.#countMax);
  }

  #sums(list: "users" | "directories" | "strays" | "files"): Sum[] {
    const sums = new Map<number, Sum>();
    const add = (row: LoadRow, scale: number): void => {
      const key = list === "users" ? row.uid : row.ino;
      const sum = sums.get(key) ?? { key, load: none, uids: new Map<number, number>() };
      sums.set(key, sum);
      sum.load = plus(sum.load, row, scale);
      sum.uids.set(row.uid, (sum.uids.get(row.uid) ?? 0) + weightOfLoad(row) * scale);
    };
    for (const mount of this.#mounts) {
      const scale = scaleOf(mount);
      for (const report of mount.reports) for (const row of report[list]) add(row, scale);
    }
    return this.#heaviest(sums.values());
  }

  /** `pathOf` is empty for an inode whose path is not known. */
  lists(pathOf: (ino: number) => string): Omit<TopReply, "windowMs"> {
    const mounts = this.#mounts.map((mount): MountLoad => {
      const { reports: _reports, ...names } = mount;
      return { ...names, load: loadOf(mount) };
    });
    const directoryOf = (path: string): string => path.slice(0, Math.max(1, path.lastIndexOf("/")));
    const places = [
      ...this.#directories.map((sum) => ({ ...sum, path: pathOf(sum.key) })),
      ...this.#strays.map((sum) => ({ ...sum, key: 0, path: directoryOf(pathOf(sum.key)) })),
    ];
    return {
      total: mounts.reduce((sum, { load }) => plus(sum, load), none),
      mounts: this.#heaviest(mounts),
      users: this.#sums("users").map(({ key: uid, load }): UserLoad => ({ uid, load })),
      directories: this.#heaviest([...Map.groupBy(places, ({ path, key }) => path || key).values()].map(joined)),
      files: this.#files.map((sum) => joined([{ ...sum, path: pathOf(sum.key) }])),
      mountCount: mounts.length,
    };
  }
}

function joined(sums: readonly (Sum & { readonly path: string })[]): PathLoad {
  const weights = new Map<number, number>();
  for (const { uids } of sums) for (const [uid, weight] of uids) weights.set(uid, (weights.get(uid) ?? 0) + weight);
  const uids = [...weights].sort(([, one], [, other]) => other - one).map(([uid]) => uid);
  const { path = "", key = 0 } = sums[0] ?? {};
  return {
    path,
    inode: shownInode(key as InodeNumber),
    load: sums.reduce((sum, { load }) => plus(sum, load), none),
    uids: uids.slice(0, uidsMax),
  };
}

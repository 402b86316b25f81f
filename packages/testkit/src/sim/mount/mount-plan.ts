/** What a seed means for a server and its mounts: how they are used, and what goes wrong. */
import type { Placement } from "@cfs/namespace";

import type { SimRandom } from "../engine/sim-random.ts";
import { drawMeans } from "../nemesis.ts";

export const mountTroubles = [
  "killServer",
  "losePower",
  "break",
  "breakAll",
  "killMount",
  "pauseMount",
  "pauseServer",
  "delay",
  "outage",
] as const;
const clusterTroubles = [...mountTroubles, "partition", "cutLink", "drain"] as const;
const moveTroubles = ["maintain", "resign", "slowEngine", "reconnect"] as const;
const serverTroubles = ["killServer", "losePower", "pauseServer", "partition", "cutLink", "drain"] as const;
export type MountTrouble =
  | (typeof mountTroubles)[number]
  | "partition"
  | "cutLink"
  | "drain"
  | "loseMajority"
  | (typeof moveTroubles)[number]
  | "halfDead"
  | "loseAnswer";

export interface SnapshotPlan {
  /** Between two commands of the operator. */
  readonly commandMeanUs: number;
  /** 0 to 1: snapshots of one folder; the others are of the whole tree. */
  readonly folderRate: number;
  /** A node takes so long to hear of a step of a cut. */
  readonly stepMeanUs: number;
  readonly thinkMeanUs: number;
  /** The mounts that tell stories answer no flush, as those of older releases. */
  readonly areStoriesDeaf: boolean;
  /** The whole tree gets a trash, and stories restore from it. */
  readonly hasTrash?: boolean;
}

export interface MountPlan {
  /** Of each server. Only the first one has the log. Default: 1. */
  readonly driveCount?: number;
  /** With it, all drives have the log. */
  readonly isLogMirrored?: boolean;
  /** With it, two more mounts tell stories (story.ts), and an operator makes snapshots. */
  readonly snapshots?: SnapshotPlan;
  /** With it, somebody reads the feed from before the first mount. */
  readonly hasFeed?: boolean;
  /** When a mount of 0.2.0 is there. */
  readonly olderMount?: "always" | "during" | undefined;
  /** Programs and faults rest once, for so long that idle lanes close. */
  readonly hasLull?: boolean;
  /** Segments get stamps. They make entries longer, which would change what older seeds mean. */
  readonly hasStamps?: boolean;
  /** How the file system is divided. */
  readonly placement: Placement;
  readonly serverCount: number;
  /** The servers stand in so many racks, in turn. Default: they have no labels. */
  readonly rackCount?: number;
  /** The size of each drive. With it, drives have a ballast, and report their true free space. */
  readonly driveBytes?: number;
  /** So many servers join only during the trouble. */
  readonly lateCount: number;
  /** After this time the data of a server is rebuilt. */
  readonly graceMs: number;
  /** The only server that fails; null: any does. */
  readonly victim: number | null;
  readonly mountCount: number;
  /** Only servers fail, so no mount may lose its session. */
  readonly keepsSessions: boolean;
  /** After so long the session of a silent mount ends. Without it, none may end. */
  readonly sessionKeepMs?: number | undefined;
  /** At the end of the trouble, one mount stays away for so long; 0: none does. */
  readonly longOutageUs: number;
  readonly fileCount: number;
  /** What is written at once: small files lie in their inode, others in the log. */
  readonly recordBytes: number;
  /** The servers store files again as soon as they lie in two segments. */
  readonly defragments: boolean;
  /** Mounts pack groups of at least so many records themselves; 0: none. */
  readonly packedRecordsMin: number;
  /** Mounts pack and read fragments as the product does. `packedRecordsMin` has no effect. */
  readonly hasUsualSizes?: boolean;
  /** Mounts limit their backlog in time, as the product does. */
  readonly hasSendWindow?: boolean;
  /** 0 to 1: segments of mounts that have a wrong byte, with right checksums. */
  readonly wrongSegmentRate: number;
  readonly thinkMeanUs: number;
  /** 0 to 1: operations that follow the last one at once. */
  readonly burstRate: number;
  /** 0 to 1: operations that are followed by fsync(2). */
  readonly syncRate: number;
  /** 0 to 1: operations on files; the others are on names. */
  readonly fileRate: number;
  readonly hasLocks: boolean;
  readonly lockKeptMeanUs: number;
  readonly delayMeanUs: number;
  readonly logFileBytes: number;
  /** Each write that goes through the log must fit into it. Default: 64 KiB. */
  readonly logChunkBytes?: number;
  readonly compactBytes: number;
  /** With 0, every file with extents lists its regions in bitmaps. */
  readonly runsMax: number;
  readonly meanUsBetween: ReadonlyMap<string, number>;
  readonly troubleUs: number;
  /** After the last fault everybody must have been answered within this. */
  readonly calmUs: number;
}

/**
 * One seed in three aims at standstills: a server and mounts that are away for as long as leases
 * last, while everybody wants one file and its locks.
 */
const standstills: Partial<MountPlan> = {
  fileCount: 1,
  fileRate: 0.9,
  thinkMeanUs: 20_000,
  hasLocks: true,
  lockKeptMeanUs: 400_000,
  meanUsBetween: new Map([
    ["killServer", 5e6],
    ["pauseServer", 5e6],
    ["pauseMount", 2e6],
  ]),
};

/**
 * One in three aims at mounts that lose their network with many unsent changes, for up to an hour.
 */
function outages(random: SimRandom): Partial<MountPlan> {
  return {
    syncRate: random.pick([0, 0.02]),
    fileCount: random.between(2, 6),
    troubleUs: 24e6,
    longOutageUs: 1e6 * 3_600 ** random.next(),
    meanUsBetween: new Map([["outage", 3e6], ...drawMeans(random, ["killServer", "break", "pauseMount"], 6e6)]),
  };
}

export function drawMountPlan(random: SimRandom): MountPlan {
  const plan: MountPlan = {
    placement: { shardCount: 1, isScattered: false },
    serverCount: 1,
    lateCount: 0,
    graceMs: 600_000,
    victim: null,
    keepsSessions: false,
    longOutageUs: 0,
    packedRecordsMin: 0,
    wrongSegmentRate: 0,
    burstRate: 0,
    mountCount: random.pick([2, 2, 3]),
    fileCount: random.between(1, 3),
    recordBytes: random.pick([16, 16, 700, 3_000]),
    thinkMeanUs: random.pick([5_000, 20_000, 100_000]),
    syncRate: random.pick([0, 0.1, 0.5]),
    fileRate: random.pick([0.3, 0.6, 0.9]),
    hasLocks: random.chance(0.5),
    lockKeptMeanUs: 30_000,
    delayMeanUs: random.pick([50, 300, 3_000]),
    logFileBytes: 1 << 20,
    compactBytes: random.pick([4 << 10, 64 << 10, 1 << 20]),
    defragments: random.fork("copies").chance(0.3),
    runsMax: random.fork("bitmaps").pick([0, 256]),
    meanUsBetween: drawMeans(random, mountTroubles, 2e6 * 3 ** random.next()),
    troubleUs: random.between(8, 16) * 1e6,
    calmUs: 40e6,
  };
  const own = random.fork("outages");
  const kind = own.pick([{}, standstills, outages(own)]);
  return { ...plan, ...kind, ...(own.chance(0.15) && !("longOutageUs" in kind) ? { sessionKeepMs: 1_000 } : {}) };
}

/** Every directory is in another shard than its parent. */
export function drawShardedPlan(random: SimRandom): MountPlan {
  const plan = drawMountPlan(random);
  const own = random.fork("shards");
  return {
    ...plan,
    placement: { shardCount: own.between(2, 4), isScattered: true },
    burstRate: own.pick([0, 0.85]),
  };
}

/** In one seed of two, servers die between the decision of a rename and its answer. */
export function withLostAnswers(plan: MountPlan, random: SimRandom): MountPlan {
  if (random.fork("answers").chance(0.5)) return plan;
  return { ...plan, fileRate: 0.3, meanUsBetween: new Map(plan.meanUsBetween).set("loseAnswer", 4e6) };
}

/** Adds planned moves, idle lanes and earlier mounts to the plan of a cluster. */
export function withMoves(plan: MountPlan, random: SimRandom): MountPlan {
  const own = random.fork("moves");
  const olderMount = own.chance(0.35) ? own.pick(["always", "always", "during"] as const) : undefined;
  const meanUsBetween = new Map([...plan.meanUsBetween, ...drawMeans(own, moveTroubles, 3e6)]);
  if (random.fork("half dead").chance(0.25)) meanUsBetween.set("halfDead", 5e6);
  const hasLull = olderMount === undefined && Math.min(plan.serverCount, plan.placement.shardCount) > 3 && own.chance(0.6);
  return { ...plan, olderMount, meanUsBetween, ...(hasLull && { hasLull, hasLocks: false }) };
}

/** One seed in four rebuilds data. Then only one server fails, or reads could rightly fail. */
export function drawClusterPlan(random: SimRandom): MountPlan {
  const own = random.fork("cluster");
  const usualCount = own.pick([3, 3, 3, 4, 4, 5, 6, 7, 8]);
  // These count as large clusters, and take ten times as long.
  const serverCount = random.fork("large").chance(0.01) ? 40 : usualCount;
  const rebuilds = serverCount > 3 && own.chance(0.4);
  const keepsSessions = own.chance(0.4);
  return {
    ...drawMountPlan(random),
    ...(rebuilds ? { graceMs: 2_500, victim: own.between(1, serverCount) } : { lateCount: own.chance(0.3) ? own.below(serverCount) : 0 }),
    serverCount,
    placement: { shardCount: own.between(3, 8), isScattered: true },
    recordBytes: own.pick([16, 3_000, 3_000]),
    thinkMeanUs: own.pick([100_000, 200_000, 600_000]),
    burstRate: 0.85,
    keepsSessions,
    longOutageUs: 0,
    meanUsBetween: drawMeans(
      own,
      (keepsSessions ? serverTroubles : clusterTroubles).filter((kind) => !rebuilds || kind !== "breakAll"),
      2e6 * 4 ** own.next(),
    ),
    calmUs: 90e6,
    packedRecordsMin: own.pick([0, 1, 1, 1, 2]),
    wrongSegmentRate: own.pick([0, 0, 0.1]),
  };
}

/** One seed in four has one server. No session ends, so a story loses nothing while it lives. */
export function drawSnapshotsPlan(random: SimRandom): MountPlan {
  const own = random.fork("snapshots");
  const plan = own.chance(0.25) ? drawShardedPlan(random) : drawClusterPlan(random);
  const usual = {
    commandMeanUs: own.pick([200_000, 800_000]),
    folderRate: own.pick([0, 0.5, 1]),
    stepMeanUs: own.pick([1_000, 100_000, 300_000]),
    thinkMeanUs: own.pick([50_000, 200_000]),
    areStoriesDeaf: false,
  };
  // Only the barrier orders the changes of mounts that hold nothing back.
  const deaf = { commandMeanUs: 200_000, folderRate: 0, stepMeanUs: 300_000, thinkMeanUs: 50_000, areStoriesDeaf: true };
  const snapshots = own.chance(0.3) ? deaf : usual;
  const meanUsBetween = new Map([...plan.meanUsBetween].map(([kind, meanUs]) => [kind, 2 * meanUs]));
  return { ...plan, snapshots, meanUsBetween, mountCount: 2, thinkMeanUs: 400_000, longOutageUs: 0, sessionKeepMs: undefined };
}

export function drawTrashPlan(random: SimRandom): MountPlan {
  const plan = drawSnapshotsPlan(random);
  return { ...plan, snapshots: { ...(plan.snapshots as SnapshotPlan), areStoriesDeaf: false, hasTrash: true } };
}

export function drawFeedPlan(random: SimRandom): MountPlan {
  return { ...drawTrashPlan(random), hasFeed: true, lateCount: 0 };
}

/**
 * Mounts with a cache on their disk.
 *
 * Promises: those of mounts without one, and no name of a block ever gets two contents.
 */
import type { SimRandom } from "../engine/sim-random.ts";
import type { Family } from "../family.ts";
import { clusterFamily } from "../mount/mount-family.ts";
import { drawClusterPlan, drawMountPlan, drawSnapshotsPlan, withMoves } from "../mount/mount-plan.ts";
import type { MountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import { runMount } from "../mount/mount-run.ts";
import { SimCaches } from "./sim-caches.ts";
import type { Describe } from "./sim-caches.ts";

const planted: Readonly<Record<string, Describe>> = {
  /** A mount keeps the names of a file that has changed. */
  namesIgnoreVersion: (file) => ({ ...file, version: 0 }),
  /** Bytes get a name although their file has changed meanwhile. */
  fillWithoutCheck: (file) => ({ ...file, isCurrent: () => true }),
  /** A file of a snapshot gets the names of the live one. */
  namesIgnoreCut: (file) => ({ ...file, cut: 0 }),
};

function drawCachePlan(random: SimRandom): MountPlan {
  const drawMovesPlan = (): MountPlan => withMoves(drawClusterPlan(random), random);
  const draw = random.fork("cache").pick([drawMountPlan, drawMountPlan, drawMovesPlan, drawSnapshotsPlan]);
  return { ...draw(random), hasStamps: true, recordBytes: 3_000, fileRate: 0.9 };
}

/** Bytes in the log have no name, and the files of a run never rest. */
const packAtOnce: MountRules["engine"] = (_engine, { packQueue, packer }) => {
  const add = packQueue.addApplied.bind(packQueue);
  packQueue.addApplied = (...applied) => {
    add(...applied);
    packer.hurry();
  };
};

export const cacheFamily: Family = {
  ...clusterFamily,
  name: "cache",
  about: "as mount, cluster or snapshots, with caches on one disk that is slow and loses blocks",
  planted: Object.keys(planted),
  run: async (seed, options) => {
    const caches = new SimCaches(planted[options.planted ?? ""] ?? ((file) => file));
    const rules: MountRules = { ...standardMountRules, engine: packAtOnce, cache: (mount) => caches.open(mount) };
    return { ...(await runMount(seed, options, rules, drawCachePlan)), covered: caches.covered };
  },
};

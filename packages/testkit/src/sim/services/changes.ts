/**
 * Runs one change of the files on a client, and judges its answer.
 *
 * Promises: a change is refused only for a lock, a border, a quota or full drives, and then nothing
 * has changed. Locks, borders and quotas hold. A killed client leaves all of its change or nothing.
 */
import type { CfsError } from "@cfs/core";
import { measures } from "@cfs/namespace";
import type { Amount } from "@cfs/namespace";
import type { Mounted } from "../mount/mount-node.ts";
import { SafetyViolation } from "../violation.ts";
import { auditQuotas, auditTree, judgeTree } from "./audit.ts";
import { isLocked, isWithin, top } from "./model-tree.ts";
import type { ModelNode } from "./model-tree.ts";
import type { Client, Scene } from "./scene.ts";
import { difference, usageOf } from "./seen-tree.ts";
import type { SeenTree } from "./seen-tree.ts";

export interface Change {
  readonly what: string;
  /** The last one gets the new bytes and inodes. */
  readonly paths: readonly string[];
  /** A lock of one of them forbids it. */
  readonly touched: readonly ModelNode[];
  /** What it may take of a quota. Without it, full drives are no excuse either. */
  readonly needs?: Amount;
  /** It gives a file a name beyond the border of a quota, a tenant or a cache. */
  readonly isAcrossBorder?: boolean;
  apply(): void;
  /** Removes what the manual says that a kill can leave. */
  tidy?(): Promise<void>;
}

/** Whether the amount does not fit one of the quotas around the path. */
function exceedsQuota({ quotas, lingering }: Scene, seen: SeenTree, path: string, needs: Amount): boolean {
  const exceeds = ([directory, limit]: [string, Amount]): boolean =>
    measures.some(
      (measure) => needs[measure] > 0 && usageOf(seen, directory)[measure] + lingering[measure] + needs[measure] > limit[measure],
    );
  return [...quotas].filter(([directory]) => isWithin(path, directory)).some(exceeds);
}

function hasCause(scene: Scene, { paths, touched, needs, isAcrossBorder }: Change, { code }: CfsError, seen: SeenTree): boolean {
  if (code === "NOT_PERMITTED") return touched.some(isLocked);
  if (code === "CROSS_DEVICE") return isAcrossBorder === true;
  if (code === "QUOTA") return needs !== undefined && exceedsQuota(scene, seen, paths.at(-1) ?? top, needs);
  return code === "NO_SPACE" && needs !== undefined && scene.world.full.has(scene.home);
}

/** Without the files with holes, and those of the gateway. */
function leastUsage({ tree }: Scene, directory: string): Amount {
  const nodes = [...new Set(tree.within(directory).map(([, node]) => node))];
  const dense = nodes.filter(({ kind, hasHoles }) => kind === "file" && !hasHoles);
  return { bytes: dense.reduce((sum, { bytes }) => sum + bytes.length, 0), inodes: nodes.length };
}

function accept(scene: Scene, change: Change): void {
  if (change.touched.some(isLocked)) throw new SafetyViolation("locked files stay", `${change.what} was done`);
  if (change.isAcrossBorder === true) throw new SafetyViolation("borders hold", `${change.what} was done`);
  const before = [...scene.quotas].map(([directory, limit]) => ({ directory, limit, used: leastUsage(scene, directory) }));
  change.apply();
  scene.noteChange();
  for (const { directory, limit, used } of before) {
    const now = leastUsage(scene, directory);
    if (measures.some((measure) => now[measure] > Math.max(used[measure], 1.01 * limit[measure])))
      throw new SafetyViolation("quotas hold", `${directory} has ${JSON.stringify(now)} after ${change.what}`);
  }
}

/** True if the change was made. */
export async function runChange(
  scene: Scene,
  change: Change,
  client: Client,
  call: (mounted: Mounted) => Promise<unknown>,
): Promise<boolean> {
  const { world, home } = scene;
  scene.note(change.what, "on", client.node.process.id);
  const outcome = await world.attempt(home, client.node, scene.killRate, call);
  if (outcome === "done") {
    accept(scene, change);
    return true;
  }
  if (outcome === "killed") {
    await change.tidy?.();
    const seen = await world.read(home, top);
    const isMade = difference(scene.tree, seen) !== null;
    if (isMade) accept(scene, change);
    // The change may have made or filled a hole in bytes that were zero.
    else for (const node of change.touched) node.hasHoles = true;
    judgeTree(scene, seen, "a change is whole");
    return isMade;
  }
  const seen = await auditTree(scene, "a refusal changes nothing");
  if (!hasCause(scene, change, outcome, seen)) throw new SafetyViolation("a refusal has a cause", `${change.what}: ${outcome.message}`);
  await auditQuotas(scene, seen);
  return false;
}

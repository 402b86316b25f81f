/** The admin calls about origins. */
import type { AdminService, OriginInfo, TierProgress } from "@cfs/api";
import { CfsError, shownName } from "@cfs/core";
import { reportWhile } from "@cfs/engine";
import type { CallContext, Handlers } from "@cfs/rpc";
import { addOrigin } from "./add-origin.ts";
import { shownKeysMax } from "./node-calls.ts";
import { conflictsOf, flush } from "./origin-flush.ts";
import type { OriginHost } from "./origin-host.ts";
import { evict, refresh, warmUp } from "./origin-jobs.ts";
import type { Job } from "./origin-jobs.ts";
import { originAt, targetAt } from "./origin-paths.ts";
import type { Target } from "./origin-paths.ts";
import { remove } from "./remove-origin.ts";

type Calls = Handlers<AdminService>;
type OriginCalls = Pick<
  Calls,
  "originAdd" | "originStatus" | "originRefresh" | "originEvict" | "originFlush" | "originConflicts" | "originRemove" | "warmup"
>;

async function detailsOf({ keeper, callsOf }: OriginHost, id: number): Promise<OriginInfo> {
  const report = (await keeper.gather()).find(({ setting }) => setting.id === id);
  if (report === undefined) throw new CfsError("NOT_FOUND", "the origin has been removed");
  const keys = report.sums.skippedCount === 0 ? [] : (await callsOf.everywhere((calls) => calls.originSkipped(id))).flat();
  return {
    ...(await keeper.infoOf(report)),
    skippedKeys: keys
      .toSorted()
      .slice(0, shownKeysMax)
      .map((key) => shownName(key)),
  };
}

/** `warmElsewhere` gets the paths without an origin. */
export function originHandlers(host: OriginHost, warmElsewhere: Calls["warmup"]): OriginCalls {
  const { keeper } = host;
  const run = (path: string, { signal }: CallContext, work: (job: Job, target: Target) => Promise<void>): AsyncIterable<TierProgress> => {
    const progress: Job["progress"] = { phase: "", doneBytes: 0, totalBytes: 0, fileCount: 0, findings: [] };
    const whole = async (stop: AbortSignal): Promise<void> => work({ signal: stop, progress }, await originAt(host, path, stop));
    return reportWhile(host.node.parts.clock, signal, whole, (isDone) => ({ ...progress, findings: isDone ? progress.findings : [] }));
  };
  return {
    originAdd: async (request) => detailsOf(host, await keeper.turns.run(() => addOrigin(host, request))),
    originStatus: async ({ path }, { signal }) => {
      if (path !== "") return { origins: [await detailsOf(host, (await originAt(host, path, signal)).setting.id)] };
      const reports = host.node.settings.length === 0 ? [] : await keeper.gather();
      const origins = await Promise.all(reports.map((report) => keeper.infoOf(report)));
      return { origins: origins.toSorted((one, other) => (one.path < other.path ? -1 : 1)) };
    },
    originRefresh: ({ path, isAll }, context) => run(path, context, (job, target) => refresh(host, job, target, isAll)),
    originEvict: ({ path }, context) => run(path, context, (job, target) => evict(host, job, target)),
    originFlush: ({ path }, context) => run(path, context, (job, { setting }) => flush(host, job, setting)),
    originConflicts: async ({ path }, { signal }) => conflictsOf(host, (await originAt(host, path, signal)).setting),
    originRemove: ({ path, force }, context) => run(path, context, (job, target) => remove(host, job, target, force)),
    async *warmup(request, context) {
      const hasOrigin = host.node.settings.length > 0 && (await targetAt(host, request.path, context.signal)) !== null;
      yield* hasOrigin ? run(request.path, context, (job, target) => warmUp(host, job, target)) : warmElsewhere(request, context);
    },
  };
}

/**
 * What a node runs from its first shard to its last: the engine and the S3 tier. Reads like a parts
 * list, in start order; stop is the reverse.
 */
import { maintenanceService } from "@cfs/api";
import type { NodeService } from "@cfs/cluster";
import { CfsError, stopStep } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { NodeCalls } from "@cfs/drives";
import { openEngine, shownName } from "@cfs/engine";
import type { EngineOptions, EngineParts, NodeEngine, Ports } from "@cfs/engine";
import { outlinesOf } from "@cfs/notices";
import type { TargetOutline } from "@cfs/notices";
import { OriginHost, overlaps } from "@cfs/origin";
import type { ConflictReport } from "@cfs/session/server";
import { TierHost } from "@cfs/tier";
import { serviceHome } from "@cfs/trust";
import { openService } from "./service.ts";
import type { Service, ServiceOptions, ServiceParts } from "./service.ts";
import { Webhooks } from "./feed/webhooks.ts";
import { scrubDamageEvent } from "./insight/action-events.ts";
import { AuditedLocks } from "./trust/audited-locks.ts";

type NodeServiceParts = Omit<ServiceParts, "engine" | "tier" | "origins" | "webhooks" | "keeper">;

const rebuildTimeoutMs = 30_000;
const verifyTimeoutMs = 30_000;
const lockPathEntriesMax = 20_000;

export async function openNodeService(parts: NodeServiceParts, options: ServiceOptions): Promise<NodeService<Service>> {
  const { upkeep, replicas, clock, logger } = parts;
  const { clusterId, list: open } = parts.drives;
  await using stack = new AsyncDisposableStack();
  const atStop = (what: string, step: () => Promise<void>): void => stack.defer(() => stopStep({ clock, logger }, what, step()));
  const nodeCalls = new NodeCalls({ ...parts, security: () => parts.trust()?.security ?? null });
  const rebuildAt: EngineParts["rebuildAt"] = (node, request) =>
    node === replicas.self
      ? upkeep.rebuilder.rebuild(request)
      : nodeCalls.call(node, maintenanceService.rebuild, request, rebuildTimeoutMs);
  const locks = auditedLocks(parts, () => engine);
  atStop("the audit of locks", () => locks.close());
  const engine: NodeEngine = await openEngine(
    {
      ...parts,
      ...listenersOf(parts),
      drives: open,
      stateCopyBytes: () => upkeep.ownReport.stateCopyBytes(),
      rebuildAt,
      verifyAt: verifyBy(nodeCalls),
      onLock: (...lock) => locks.note(...lock),
    },
    { ...options, clusterId, isEncrypted: parts.keys.isOn, ...ownerOfRoot(options.home) },
  );
  atStop("the engine", () => engine.close());
  // Rebuilds on a frozen node would keep their places in the queue, and hold up the sweep.
  engine.others.onAway = (node) => nodeCalls.drop(node);
  stack.defer(followOwnDrives(engine, parts));
  const scratch = { drivePath: () => open[0]?.path ?? "", stateKeyOf: (path: string) => parts.keys.stateKeyOf(path) };
  const noticeTargets = (): TargetOutline[] => outlinesOf(parts.notices.notifier.book);
  const originAt: TierHost["parts"]["originAt"] = (address) => origins.node.settings.find((one) => overlaps(one, address))?.url;
  const tierParts = { ...parts, engine, clusterId, startedMs: options.startedMs, pool: parts.io.pool, ...scratch };
  const tier: TierHost = new TierHost({ ...tierParts, noticeTargets, originAt });
  atStop("the S3 tier", () => tier.close());
  const origins = new OriginHost({ engine, clusterId, tier: () => tier.settings, clock, random: parts.random, logger });
  atStop("origins", () => origins.close());
  const webhooks = new Webhooks({ engine, notices: parts.sites.notices, clock, logger });
  atStop("webhooks", () => webhooks.close());
  // They end first, because the other parts wait for them.
  atStop("calls to other nodes", () => nodeCalls.close());
  const rest = stack.move();
  return {
    engine,
    serve: async (shards, holders, keeper) => {
      const pinned = await engine.serve(shards, holders);
      await tier.start();
      shards.team.mustLast();
      if (keeper !== null) webhooks.start();
      return openService({ ...parts, engine: pinned, shards, tier, origins, webhooks, keeper }, options);
    },
    close: () => rest.disposeAsync(),
  };
}

function auditedLocks({ trust, clock, logger }: NodeServiceParts, engine: () => NodeEngine): AuditedLocks {
  const pathOf = async (ino: InodeNumber): Promise<string | null> => {
    const found = await engine().front.insist(() => engine().paths.ofInode(ino, { entries: lockPathEntriesMax }));
    return found && shownName(found.path);
  };
  return new AuditedLocks({ audit: () => trust()?.audit ?? null, sessions: () => engine().sessions.sessions, pathOf, clock, logger });
}

function listenersOf(parts: NodeServiceParts): Pick<EngineParts, "onConflict" | "onScrubDamage"> {
  return {
    onConflict: (conflict) => noteConflict(parts, conflict),
    onScrubDamage: (found) => parts.insight.chronicle.record(scrubDamageEvent(found.damagedCount, found.repairedCount)),
  };
}

function noteConflict({ trust, insight }: NodeServiceParts, { clientId: subject, certificate, host, path, result }: ConflictReport): void {
  trust()?.audit.reject({ who: `client ${certificate.slice(0, 8)} on ${host}`, did: "late change", object: path, result });
  const text = `a late change of a mount on ${host} conflicts with the work of another one: ${path}: ${result}`;
  insight.chronicle.record({ kind: "conflict", level: "warning", subject, text });
}

/**
 * Of a new file system. The number of the user `cfs` is that of somebody else on other machines.
 */
function ownerOfRoot(home: string | undefined): Pick<EngineOptions, "rootUid" | "rootGid"> {
  return home === serviceHome ? { rootUid: 0, rootGid: 0 } : { rootUid: process.getuid?.() ?? 0, rootGid: process.getgid?.() ?? 0 };
}

/** Joins the engine with the watch over the drives of this node. The result ends that. */
function followOwnDrives(
  { segments, table, shards }: Ports<"shards" | "table" | "segments">,
  { upkeep: { driveSet }, logger }: NodeServiceParts,
): () => void {
  // Other nodes see for themselves that a write fails.
  segments.onDriveFailed = (index, reason) => {
    if (reason.code !== "QUOTA") driveSet.writeFailed(table.records[index]?.id ?? "", reason);
  };
  const follow = (): void => {
    table.follow().catch((reason: unknown) => logger.warn("following the drives failed", { reason: CfsError.from(reason).message }));
  };
  if (!shards.tenures.isOver) driveSet.onChange = follow;
  return () => {
    if (driveSet.onChange === follow) driveSet.onChange = null;
  };
}

function verifyBy(calls: NodeCalls): EngineParts["verifyAt"] {
  return (node, request) => calls.call(node, maintenanceService.verify, request, verifyTimeoutMs);
}

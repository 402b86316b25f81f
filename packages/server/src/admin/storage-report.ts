/** What the status, `cfs admin space` and the metrics say of codes and classes. */
import { mayFailOf } from "@cfs/api";
import type { ClassSpace, MayFail, Reason, StorageReport, StoredCode } from "@cfs/api";
import { codeText, compareDriveClasses, formatBytes, paceText } from "@cfs/core";
import { rawCostOf, safetyChoices } from "@cfs/drives";
import type { SafetyChoice } from "@cfs/drives";
import { lowerOf, shownName } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import type { Planner, Tolerance } from "@cfs/storage";
import type { HealthFacts } from "./health.ts";
import { reason } from "./reasons.ts";
import { safetyOptions, safetyReason } from "./safety-report.ts";

export type StoragePorts = Ports<
  "shards" | "table" | "segments" | "capacity" | "overview" | "cost" | "outlook" | "work" | "storage" | "goals"
>;

export function domainLabelOf({ segments }: Ports<"segments">): string | null {
  const names = new Set(segments.table.flatMap(({ domain }) => domain?.split("=")[0] ?? []));
  // A host without a rack is a domain beside the racks.
  return [...names].find((name) => name !== "host") ?? (names.size > 0 ? "host" : null);
}

export function storedCodes(engine: Ports<"table" | "segments" | "overview">): StoredCode[] {
  const groups = Map.groupBy(engine.overview.census.codes, (load) => `${codeText(load)} ${load.driveClass}`);
  const rows = Array.from(groups, ([key, loads]) => {
    const [code = "", driveClass = ""] = key.split(" ");
    const sum = (name: "storedBytes" | "rawBytes" | "segmentCount"): number => loads.reduce((all, load) => all + load[name], 0);
    const { drives, nodes, domains } = loads.map(({ tolerance }) => tolerance).reduce((one, other) => lowerOf(one, other));
    const spare = { drives: Math.max(0, drives), nodes: Math.max(0, nodes), domains: Math.max(0, domains) };
    const survives = mayFailOf({ ...spare, domainLabel: domainLabelOf(engine) }, engine.table.nodes.length);
    return { code, driveClass, storedBytes: sum("storedBytes"), rawBytes: sum("rawBytes"), segmentCount: sum("segmentCount"), survives };
  });
  return rows.sort((one, other) => other.storedBytes - one.storedBytes);
}

export function classSpaces({ segments, capacity, overview: { census }, outlook: { spills } }: StoragePorts): ClassSpace[] {
  const rooms = new Map(capacity.report.drives.map((room) => [room.drive, room]));
  const rows = Array.from(
    Map.groupBy(segments.table, ({ driveClass }) => driveClass ?? ""),
    ([name, drives]) => {
      const measured = drives.flatMap(({ index }) => rooms.get(index) ?? []);
      return {
        name,
        driveCount: drives.length,
        totalBytes: measured.reduce((sum, { totalBytes }) => sum + totalBytes, 0),
        freeBytes: measured.reduce((sum, { freeBytes, reserveBytes }) => sum + Math.max(0, freeBytes - reserveBytes), 0),
        fragmentBytes: drives.reduce((sum, { index }) => sum + census.loadOf(index).bytes, 0),
        isSpilling: spills.some(({ driveClass }) => driveClass === name),
      };
    },
  );
  return rows.sort((one, other) => compareDriveClasses(one.name, other.name));
}

/** The codes of a directory without a setting of its own. */
export function rootCodes({
  cost: { rootSetting },
  goals,
  storage,
  segments,
}: StoragePorts): Pick<StorageReport, "newCode" | "restingCode"> {
  const fresh = segments.planner.targets.fresh(goals.wishOf(rootSetting, false));
  const final = storage.finalTarget(rootSetting);
  return { newCode: codeText(fresh), restingCode: codeText(final.hasOwnCode ? final : fresh) };
}

export function spaceFacts(engine: StoragePorts): Pick<HealthFacts, "emptyBytes" | "areDrivesUnequal" | "isCodeChosen"> {
  const { layout, fullLayout, sizedK, writable } = engine.segments.planner;
  const isUsual = layout === null || Object.values(rootCodes(engine)).every((code) => code === codeText(layout));
  return {
    emptyBytes: engine.capacity.report.emptyBytes,
    areDrivesUnequal: sizedK < (fullLayout?.k ?? 0),
    isCodeChosen: !isUsual || writable[0]?.safetyLimit === "one-loss",
  };
}

/** The verdict is made every second, and a planner lasts until a drive changes. */
const knownChoices = new WeakMap<Planner, { readonly settings: unknown; readonly choices: readonly SafetyChoice[] }>();

function choicesOf({ segments: { planner }, table, cost, goals: { settings } }: StoragePorts): readonly SafetyChoice[] {
  const known = knownChoices.get(planner);
  if (known?.settings === settings) return known.choices;
  const drives = table.emptyDrives?.filter(({ isLeaving }) => !isLeaving) ?? [];
  const choices = drives.length === 0 ? [] : safetyChoices(drives, cost.rootSetting.redundancy);
  knownChoices.set(planner, { settings, choices });
  return choices;
}

function shownBy(engine: Ports<"table" | "segments">): (tolerance: Tolerance) => MayFail {
  return (tolerance) => mayFailOf({ ...tolerance, domainLabel: domainLabelOf(engine) }, engine.table.nodes.length);
}

export function storageReport(engine: StoragePorts): Omit<StorageReport, "mayFail"> {
  const { overview, shards, capacity, cost } = engine;
  const { progress, waitingBytes, dueBytes, blockedBytes } = overview.mover;
  const { doneBytes = 0, bytesPerSecond = 0 } = progress ?? {};
  return {
    ...rootCodes(engine),
    codes: storedCodes(engine),
    isPartial: !shards.team.isWhole || overview.summaries.some(({ census }) => census.codes === undefined),
    classes: classSpaces(engine),
    toMove: { waitingBytes, dueBytes, blockedBytes },
    progress: progress && { doneBytes, totalBytes: progress.totalBytes, bytesPerSecond, remainingMs: progress.remainingMs ?? 0 },
    safety: safetyOptions(choicesOf(engine), shownBy(engine)),
    writableBytes: Math.floor(capacity.availableBytes / cost.writeFactor),
  };
}

function autoReasons({ cost: { rootSetting }, storage, overview }: StoragePorts): Reason[] {
  if (rootSetting.redundancy !== undefined) return [];
  const [usual, auto] = [storage.finalTarget({}), storage.finalTarget({ ...rootSetting, redundancy: "auto" })];
  if (!auto.hasOwnCode) return [];
  const share = 1 - rawCostOf(auto) / rawCostOf(usual);
  const bytes = share * overview.census.codes.reduce((sum, { hasOwnCode, rawBytes }) => sum + (hasOwnCode ? 0 : rawBytes), 0);
  const text = `${codeText(auto)} would save ${Math.round(100 * share)} % of the space of resting data, up to ${formatBytes(bytes)} now`;
  return [reason("auto-saves", text, { advice: `choose it: cfs policy set / redundancy=auto, or keep redundancy=${codeText(usual)}` })];
}

export function storageReasons(engine: StoragePorts): Reason[] {
  const { unmet, spills } = engine.outlook;
  const { progress, blockedBytes } = engine.overview.mover;
  const found = unmet.map(({ path, why }) =>
    reason("setting-unmet", `the setting of ${shownName(path)} is not met: ${why}`, {
      subject: shownName(path).slice(-60),
      advice: "writes go on with what the drives allow; add drives or servers, or change the setting",
    }),
  );
  for (const { driveClass: subject, to } of engine.capacity.availableBytes > 0 ? spills : []) {
    const text = `the class ${subject} is full, and its data spills to ${to ?? "the other drives"}`;
    found.push(reason("class-full", text, { subject, advice: "add drives of this class, or place less data on it" }));
  }
  if (engine.work.collector.isAwaited) {
    const text = "writes are slow, because each waits until the space of deleted or overwritten data is free again";
    found.push(reason("writers-wait", text, { advice: "delete files, or add a drive: cfs admin drive add DIR" }));
  }
  if (progress !== null) found.push(reason("moving", `data moves to its code and class: ${paceText(progress)}`));
  if (blockedBytes > 0) {
    const text = `${formatBytes(blockedBytes)} of file data cannot move to their code and class`;
    found.push(reason("move-blocked", text, { advice: "the drives that they need are full or missing" }));
  }
  // The last size of a drive that was unmounted can be that of the file system below it.
  const isAnyLost = [...engine.segments.planner.drives.values()].some(({ presence }) => presence === "lost");
  const conflict = isAnyLost ? null : safetyReason(choicesOf(engine), shownBy(engine));
  return [...(conflict === null ? [] : [conflict]), ...found, ...autoReasons(engine)];
}

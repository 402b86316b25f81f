/** What every package of cfs shares: words, errors, assertions, codecs, ports. */
export { allEnded } from "./all-ended.ts";
export { assert, AssertionError, invariants, unreachable } from "./assert.ts";
export { discardsInode, inodeNumber, inodeOfStat, rootInode, shardKeyCount, shardKeyOf, shownInode, statInode } from "./brand.ts";
export type { Brand, ClientId, ClusterId, DriveId, InodeNumber, Name, NodeId, SegmentId } from "./brand.ts";
export { withoutCallNames } from "./call-names.ts";
export { overlaps, withRange } from "./byte-ranges.ts";
export type { LockedRange, LockType } from "./byte-ranges.ts";
export { addressError } from "./address-error.ts";
export { CallFigures } from "./call-figures.ts";
export type { CallGroup } from "./call-figures.ts";
export { latencyBounds, LatencyFigures } from "./latency-figures.ts";
export { errnoName } from "./errno-name.ts";
export { callOn } from "./channel.ts";
export { ChurnMap } from "./churn-map.ts";
export { ByteReader, ByteWriter } from "./codec.ts";
export { draftName, draftNameSource, isDraftIn, isDraftName, isDraftPath, isOldDraftName } from "./drafts.ts";
export type { DraftKind } from "./drafts.ts";
export { CfsError, errnoByCode } from "./errors.ts";
export type { ErrorCode, ErrorDetails } from "./errors.ts";
export { unless } from "./unless.ts";
export { gatewayHostId } from "./gateway-host-id.ts";
export { hasEnded } from "./process-end.ts";
export { isInside, listCfsMounts, listMounts, mountAt, mustBeOutsideCfs, placeOf, splitSource, unescapeOctal } from "./mount-table.ts";
export type { MountEntry, Place } from "./mount-table.ts";
export { jsonText, mountName, replicatorMountpoint, shellWord, shownLines, shownText } from "./shown-text.ts";
export { silentLogger } from "./ports.ts";
export type { Clock, LogFields, Logger, Random } from "./ports.ts";
export {
  counted,
  formatBytes,
  formatCount,
  formatDuration,
  formatItemProgress,
  formatLatency,
  formatThroughput,
  paceText,
  percent,
  shownMoment,
} from "./format.ts";
export { allButRoot, idsOfGrants, mayActAs, nobodyId, parseIdsGrant } from "./id-range.ts";
export type { IdRange } from "./id-range.ts";
export { loadRowsMax, noLoad, weightOfLoad } from "./load-report.ts";
export type { LoadCounts, LoadReport, LoadRow } from "./load-report.ts";
export { domainDirectory, domainIdLimits, membershipPath, readMembership } from "./membership.ts";
export type { DomainIds, Membership } from "./membership.ts";
export { Fifo } from "./fifo.ts";
export { kernelPageBytes } from "./page-size.ts";
export { Patience, patient, starvationOf, stretchOf } from "./patience.ts";
export { housekeeping, Periodic } from "./periodic.ts";
export { proxyEnvOf } from "./proxy-env.ts";
export type { PeriodicWork } from "./periodic.ts";
export { Serial } from "./serial.ts";
export { sparingLogger } from "./sparing-logger.ts";
export { SteadyClock } from "./steady-clock.ts";
export { countedMs, SteadyTime } from "./steady-time.ts";
export type { CountedMs } from "./steady-time.ts";
export { shownName } from "./shown-name.ts";
export { syncPath } from "./sync-path.ts";
export { jsonLogger, logLevels, systemClock, systemRandom, writeToStderr } from "./system.ts";
export type { LogLevel } from "./system.ts";
export {
  firstNameKey,
  isLeaseToWrite,
  isNameKey,
  isSlotKey,
  leaseStrength,
  lockEndMax,
  modeAllows,
  modeLeft,
  nameKeyCount,
  posixLockEndMax,
  slotOfKey,
} from "./lease.ts";
export type {
  FileLock,
  GrantedLease,
  HeldMode,
  Lease,
  LeaseKey,
  LeaseMode,
  Recall,
  RecordLease,
  ReleaseDetails,
  WantedLease,
} from "./lease.ts";
export type { NamesMark, NewNamesAnswer } from "./new-names.ts";
export { pause, stopStep, waitAtMost } from "./waits.ts";
export { boundsOf, earliestMs, isTimeInDoubt, latestMs } from "./time-bounds.ts";
export type { TimeBounds } from "./ports.ts";
export { msOf, wallMs } from "./wall-ms.ts";
export { firstNotBefore } from "./binary-search.ts";
export { BackOff } from "./back-off.ts";
export { inParallel, slicesOf } from "./in-parallel.ts";
export { defects, isDefect } from "./defects.ts";
export { jointProgress, progressOf } from "./progress.ts";
export type { Progress } from "./progress.ts";
export {
  defaultPort,
  formatAddress,
  formatServers,
  listenAt,
  parseAddress,
  parseAdvertised,
  parseServers,
  splitAddress,
} from "./typed-addresses.ts";
export type { Address, AddressParts, ServerAddress } from "./typed-addresses.ts";
export {
  isFromTheFuture,
  isScrubOverdue,
  parseScrubPeriod,
  scrubDueMs,
  scrubPeriodMsDefault,
  scrubPeriodText,
  scrubRate,
} from "./scrub-plan.ts";
export { decodeText, mustNotAbandon, readConfigText, readSmallFile, typedPath } from "./typed-paths.ts";
export { parseDuration, parsePeriod } from "./typed-durations.ts";
export { parseMoment, parseMomentOrAge } from "./typed-moments.ts";
export { countBetween, numberBetween, parseCount, parseHexId, parseOwnerId, parseRate, parseSize } from "./typed-numbers.ts";
export { oneOf, orNoLimit, orNone, parseLabel, parseSwitch, UsageError, within } from "./typed-values.ts";
export { hostCountOf, hostLabel, hostNameOf } from "./host-label.ts";
export { FrameLog } from "./frame-log.ts";
export { compareReleases, readRelease, releasesOf, serverReleasesText } from "./releases.ts";
export type { ServerRelease } from "./releases.ts";
export { budgetBaseBytes, budgetBytesMax, budgetBytesMin, budgetOf, smallBudget, windowsOf } from "./budget.ts";
export type { Budget, Windows } from "./budget.ts";
export { cgroupCores, usableCoreCount, usableMemoryBytes, withinMemory } from "./usable-resources.ts";
export { ownVersion, packagedCommit } from "./own-version.ts";
export { nameByTime, snapshotName } from "./snapshot-names.ts";
export { RecentMap } from "./recent-map.ts";
export { traceContextBytes, traceIdBytes, traceOf, withoutTrace, withTrace } from "./trace-format.ts";
export { currentSpan, endWith, spanning, tracing, withinSpan } from "./tracing.ts";
export type { Span, SpanCounts, SpanFields, Tracer } from "./tracing.ts";
export {
  bucketFolder,
  gatewayFolders,
  isReservedName,
  isServiceFolderName,
  serviceFolderOn,
  serviceFolderRefusal,
  siteFolders,
} from "./own-folders.ts";
export { isTenantGrant, shownGrant, tenantBehind, tenantGrant, tenantIdOf } from "./tenant-grant.ts";
export { policyTable } from "./setting-table.ts";
export type { PolicyName } from "./setting-table.ts";
export { parseSettings, patchedSettings, policyNames, settingNamed, settingsOf, settingsUnder, settingText } from "./settings.ts";
export { withLiteralBackslashes } from "./settings.ts";
export type { Settings, SettingsPatch } from "./settings.ts";
export type { TreeListing, TreeRow } from "./tree-listing.ts";
export { codeText, compareDriveClasses, parseDriveClass, placementType, redundancyType, safetyLimits } from "./storage-settings.ts";
export type { Code, Placement, Redundancy, SafetyLimit, StorageSetting } from "./storage-settings.ts";
export { blockNameBytes, blockNamesMax, namedBlockBytes } from "./block-names.ts";
export type { BlockName, BlockNames } from "./block-names.ts";
export { rulesWithViewHolds, viewHoldMarginMs, viewHoldMs } from "./view-holds.ts";
export { TokenBucket } from "./token-bucket.ts";
export { BusyMeter } from "./busy-meter.ts";
export type { BusyPart } from "./busy-meter.ts";
export { HostMeter } from "./host-meter.ts";
export type { HostFigures } from "./host-meter.ts";
export { limitReaders, parseGrace, parseKeep, parseKeepDaily, problemOfLimits } from "./typed-changes.ts";
export { stuckAfterMs, WorkWatches } from "./work-watch.ts";
export type { Attempt, WaitingWork, WatchPlan, WorkWait, WorkWatch } from "./work-watch.ts";
export { OwnedRanges } from "./owned-ranges.ts";

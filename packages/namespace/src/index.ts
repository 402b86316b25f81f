/** The namespace state machine, and the ordered key-value interface that its records lie in. */
export { MemoryKv } from "./kv/memory-kv.ts";
export { inSteps, prefetchKeys } from "./kv/prefetch.ts";
export type {
  ColdReads,
  KvEntry,
  KvKey,
  KvRange,
  KvReader,
  KvSnapshot,
  KvWrite,
  OrderedKv,
  PackedPage,
  SnapshotKv,
} from "./kv/ordered-kv.ts";
export { accessAclName, aclWithIds, defaultAclName } from "./access/acl.ts";
export type { ShardScrub } from "./content/scrub-progress.ts";
export type { CompareReplicas, Comparison } from "./state/comparison.ts";
export { applyCommand } from "./apply.ts";
export { listAllDirents, parentOf } from "./names/all-dirents.ts";
export { SortedNames, sortKeyOf } from "./names/sorted-names.ts";
export type { SortedDirents } from "./names/sorted-names.ts";
export type { PlacedDirent } from "./names/all-dirents.ts";
export { checkDefaults, checkShards, checkState, expectedRecords, keepNamed } from "./check/check.ts";
export { checkedShard, earlierShard } from "./check/checked-shard.ts";
export type { CheckedShard } from "./check/checked-shard.ts";
export { FindingList, weightOfMend } from "./check/finding-list.ts";
export { peersIn } from "./check/peers.ts";
export type { Peers } from "./check/peers.ts";
export { isSuspectPass, ShardPass, unevenLinks } from "./check/shard-pass.ts";
export { suspectsAmong } from "./check/sieve.ts";
export { watched } from "./check/stream.ts";
export { placeMarkOf } from "./operations/mend.ts";
export { rulesWithLostFolders, rulesWithScreening, rulesWithSignatures } from "./rules-version.ts";
export { listOldKeys } from "./screening/frozen-view.ts";
export { droppedKeysMax } from "./screening/screening-format.ts";
export type { ChangeScreening, ScreeningHead } from "./screening/screening-format.ts";
export { progressCodec, progressIn, screeningBeginning, suspectFragment } from "./screening/screening-progress.ts";
export type { ScreeningProgress, SegmentSpan } from "./screening/screening-progress.ts";
export type { CheckScope, Findings, Problem, ProblemMend, ShardReader } from "./check/check.ts";
export { isHeavy, stepsOf, truncateOnly } from "./operations/bounded-steps.ts";
export { decodeCommand, decodeCommands, encodeCommand, encodeCommands, readCommand, writeCommand } from "./format/command-format.ts";
export type * from "./commands.ts";
export { clientCommandTypes, noAttributeChange } from "./commands.ts";
export { decodeRegion, decodeSegment, encodeSegment } from "./format/content-format.ts";
export { readList } from "./format/record-codec.ts";
export { isSourceAt, reservedSource, shiftSource } from "./content/extents.ts";
export { gradeCount, smallList, wasteListsOf } from "./content/waste-lists.ts";
export type { WasteEntry } from "./content/waste-lists.ts";
export { checkQueues } from "./check/check-queues.ts";
export { contradictionsMax, damageChangesMax } from "./damage/damage-format.ts";
export type { DamageChange, UnrepairedFragment } from "./damage/damage-format.ts";
export { figuresRange } from "./figures/figure-state.ts";
export { checkDerived } from "./derived/check-derived.ts";
export type { DerivedFinding } from "./derived/check-derived.ts";
export { derivedKeysOf, isDerivedKey } from "./derived/derivations.ts";
export { listDerived, listSums, mendKeys, nextPassStep, segmentSums } from "./derived/derived-scans.ts";
export type { DerivedEntry, DerivedPage } from "./derived/derived-scans.ts";
export { segmentSumsOf } from "./derived/segment-sums.ts";
export type { CodeSum, DriveSum, SegmentSums, Sums } from "./derived/segment-sums.ts";
export { SumTally } from "./derived/sum-tally.ts";
export { containerOfPlaceKey, fileRange, placeKey, placeRange, segmentOfKey, wasteKey } from "./format/keys.ts";
export { drawStamp } from "./content/stamps.ts";
export { storedBytesOf } from "./content/accounting.ts";
export { fragmentHeaderBytes, isSamePlace } from "./content/segments.ts";
export { addHolding, emptyHolding, endOfLot, ledgerKeys, lotOf, watchPrefix } from "./snapshots/ledger-format.ts";
export type { Holding, LedgerStep, Lot, LotCount } from "./snapshots/ledger-format.ts";
export { direntKeyFrom } from "./format/keys.ts";
export type { Figures } from "./figures/figure-format.ts";
export { parcelRegions } from "./rests/parcel-regions.ts";
export { parcelOf, restSlots } from "./rests/rest-format.ts";
export type { ChangeRests, ListedParcel, Parcel, RestBytes, RestVerdict } from "./rests/rest-format.ts";
export { cohortNameOf, cohortRange, cohortsOf, rangesBetween } from "./spreads/cohorts.ts";
export type { Cohort } from "./spreads/cohorts.ts";
export { crowdsOf, spreadIn, writtenDrivesOf } from "./spreads/spreads.ts";
export type { DriveSite, Topology } from "./spreads/spreads.ts";
export { firstNameCookie, nameCookie, nameKeyOf, nameHash, nameHashMax } from "./names/cookie.ts";
export {
  mustKnowRules,
  rulesVersionMax,
  rulesVersionMin,
  rulesWithFlashVoters,
  rulesWithHold,
  rulesWithMountAdapter,
  rulesWithRepeatedClaims,
  rulesWithDarkShards,
  rulesWithMovedTenants,
  rulesWithLineage,
  rulesWithRootFiles,
  rulesWithSharedWork,
  rulesWithGroups,
  rulesWithJoinedReaps,
  rulesWithSpreading,
  rulesWithStamps,
  rulesWithSuspension,
  rulesWithRoles,
  rulesWithTenants,
  rulesWithTier,
  rulesWithTierQueues,
  rulesWithTraces,
  rulesWithWasteLists,
  rulesWithDerivedKeys,
  rulesWithDevices,
  rulesWithOrigins,
  rulesWithRestoreJobs,
  rulesWithShrink,
  rulesWithTrashShrink,
} from "./rules-version.ts";
export {
  appliedKey,
  comparisonKey,
  keyAfter,
  kindRange,
  inlineKey,
  logRunKey,
  parseNumberKey,
  parseRegionKey,
  parseXattrKey,
  payloadKey,
  segmentKey,
  superblockKey,
  tierKey,
  tierStampsKey,
  trustKey,
  usageKey,
} from "./format/keys.ts";
export { isAppendOnly, isImmutable, isSealed } from "./access/inode-flags.ts";
export { Generations } from "./state/generations.ts";
export { KvState } from "./state/kv-state.ts";
export type { KvStateOptions } from "./state/record-caches.ts";
export { nameBytesMax, nameError, targetBytesMax } from "./names/names.ts";
export { isInGroup, mayAccess, mayExecute, mayRead, mayWrite, modeWithoutSetId, setGid, setUid } from "./access/permission.ts";
export {
  isOwnInode,
  isSpread,
  rootFilesSlot,
  shardAfter,
  shardCountMax,
  shardOf,
  shardOfNewDirectory,
  staysWithParent,
  firstSegmentOf,
  shardOfSegment,
} from "./names/placement.ts";
export type { Placement } from "./names/placement.ts";
export { locate, promisedBytes, seek, seekData, seekHole } from "./state/queries.ts";
export type { Piece } from "./state/queries.ts";
export { mendItemsMax, nameOfLost } from "./operations/mend.ts";
export type { FolderMend } from "./operations/mend-folder.ts";
export type { MendItem } from "./operations/mend.ts";
export { decodeDirent, decodeInode, encodeInode, readInode, readKind, writeInode, writeKind } from "./format/record-format.ts";
export type * from "./state/records.ts";
export { loadInodes, prefetchCommand, prefetchContent, prefetchEntry, prefetchInodes } from "./state/needed-records.ts";
export { entriesPerRun, fileKinds, inlineBytesMax, inodeFlag, regionBytes, runOf } from "./state/records.ts";
export {
  listCandidates,
  listDirectory,
  listLogRuns,
  listLimitMax,
  listOrphans,
  listRegions,
  listRegionVersions,
  listSegments,
  listSegmentsToCheck,
  listSessions,
  listTruncations,
  listWaste,
  listZombies,
} from "./state/state-scans.ts";
export { inodeDamage, readSound, segmentDamage, skipDamaged, soundSegment } from "./state/damaged-records.ts";
export type { OnDamaged } from "./state/damaged-records.ts";
export type { DamagedSegment } from "./state/state-scans.ts";
export { relistVersions } from "./snapshots/lost-versions.ts";
export { confirmEntries, confirmEntriesEarly, witnessedEntriesMax } from "./names/entry-witness.ts";
export { blankInode } from "./state/new-inode.ts";
export { listAllRecords } from "./state/all-records.ts";
export { directoriesOf, nameIn } from "./names/name-search.ts";
export type { SearchBudget } from "./names/name-search.ts";
export type { ListedRegion } from "./state/state-scans.ts";
export { NotCached } from "./state/state.ts";
export type { ApplyContext, ContentState, Missing, Outcome, State } from "./state/state.ts";
export { fileSizeMax } from "./operations/truncate.ts";
export type { Forecast, RangeAnswer, RangeRequest } from "./content/range-requests.ts";
export { fitsInline, needsSpill, touchShared } from "./operations/write.ts";
export { capabilityName, hasXattrNamespace, xattrNameBytesMax, xattrValueBytesMax } from "./operations/xattr.ts";
export type * from "./trust/access-key-records.ts";
export { sitesMax } from "./trust/site-records.ts";
export { keyVersionsMax, namedKeyPlace, type NamedKeyRecord, rulesWithNamedKeys } from "./trust/named-keys.ts";
export { accessKeysMax } from "./trust/access-key-records.ts";
export { ruleOfTicket } from "./trust/apply-principals.ts";
export type * from "./trust/issuer-records.ts";
export { issuersMax, subjectRuleFor, subjectRulesMax } from "./trust/issuer-records.ts";
export type * from "./trust/login-records.ts";
export { endOfLogin, keyRulesMax, loginsMax, mappingOf, revocationsMax } from "./trust/login-records.ts";
export type * from "./trust/principal-records.ts";
export { principalRulesMax, ruleFor } from "./trust/principal-records.ts";
export type * from "./trust/rate-records.ts";
export { rateEntriesMax, setsNothing } from "./trust/rate-records.ts";
export type * from "./trust/tenant-records.ts";
export { tenantsMax } from "./trust/tenant-records.ts";
export { bequeathedTrust, decodeTrustBook } from "./trust/trust-format.ts";
export type * from "./trust/trust-records.ts";
export { auditLinesMax, enrolmentsMax, rulesWithGossipKey } from "./trust/trust-records.ts";
export { isOpenToOthers, needsRoot } from "./trust/without-root.ts";
export { applyEntry } from "./apply-entry.ts";
export type { GroupMember } from "./format/group-format.ts";
export { mayJoinGroup, ungrouped } from "./operations/group.ts";
export type { Entry, SentCommand } from "./apply-entry.ts";
export { OverlayKv } from "./kv/overlay-kv.ts";
export { KeySpace } from "./kv/key-space.ts";
export { copyRecord, ownerOf } from "./transaction/record-copy.ts";
export type { RecordCopy } from "./transaction/record-copy.ts";
export { mayNameDirectory, mayNeedOthers } from "./transaction/needs-others.ts";
export { mayJoinSeries, rulesOfSeries, seriesCountMaxOf, transactSeries } from "./transaction/series.ts";
export { namedRecords, planChain } from "./transaction/chain-plan.ts";
export type { ChainPlan, PlannedTransaction } from "./transaction/chain-plan.ts";
export { rulesWithChains, rulesWithStreams, rulesWithViewPlans } from "./rules-version.ts";
export { complete, giveUp, homeShardOf, prepareChain, settle, transact, withoutVia } from "./transaction/transact.ts";
export type { Answer, Ask, Course, Fate, Transacted, TransactParts } from "./transaction/transact.ts";
export {
  chainCountMax,
  chainedTransactionsMax,
  isLocked,
  isRecordLocked,
  isSameTransaction,
  transactionText,
} from "./transaction/transactions.ts";
export type { Decision, TransactionId } from "./transaction/transactions.ts";
export { isAtimeUpdate } from "./operations/attributes.ts";
export { CopiedRecords, mixedSource, ScratchState } from "./transaction/scratch-state.ts";
export { decodeSuperblock, decodeUsage, emptyUsage, encodeUsage } from "./format/system-format.ts";
export type { TierChange } from "./tier/change-tier.ts";
export { blobEntryKey, blobEntryRange, holdingsKey, holdingsOf, lacksCopy, parseBlobEntryKey } from "./tier/tier-lists.ts";
export { tierListKey, tierListRange } from "./tier/tier-lists.ts";
export type { BlobEntry, TierList } from "./tier/tier-lists.ts";
export { lostMark, rootsMark, taskName, taskNumber, tierQueues, watchMark } from "./tier/tier-tasks.ts";
export type { TaskChange, TierQueue, TierTask } from "./tier/tier-tasks.ts";
export { policyName, policyOf } from "./tier/policy.ts";
export type { TierPolicy } from "./tier/policy.ts";
export { isUncertain, lacksSighting, linksOf, treesOfLinks } from "./trees/link-trees.ts";
export type { NameSearchState, SearchEvent, Sighting } from "./trees/tree-records.ts";
export { rulesWithLinkTrees, rulesWithLoans } from "./rules-version.ts";
export { cutMax } from "./format/keys.ts";
export type { CountRange } from "./state/records.ts";
export { borrowedCount, inodeCountMax, isInFirstStripe, loanFrom, pastLostCounts, stripeOf, unusedCount } from "./state/number-ranges.ts";
export { lostFoundMode, lostFoundNames, lostFoundOwner, makesLostFound } from "./operations/lost-found.ts";
export { removeError } from "./operations/link-unlink.ts";
export { renameExchange } from "./operations/rename.ts";
export { segmentVersion as segmentFormat } from "./format/content-format.ts";
export { tieredVersion as tieredSegmentFormat } from "./format/content-format.ts";
export {
  rulesWithIssuers,
  rulesWithKerberos,
  rulesWithLastingMembers,
  rulesWithLogins,
  rulesWithMaintenance,
  rulesWithBatches,
  rulesWithBundles,
  rulesWithShortLease,
  rulesWithSnapshots,
} from "./rules-version.ts";
export { ownerOfKey, parseDirentKey, parseVersionKey, regionKey } from "./format/keys.ts";
export { cloneBytesMax } from "./operations/copy-range.ts";
export { isVersionNeeded } from "./snapshots/change-snapshots.ts";
export { allExtents, extentsNotIn, regionOf, setRegionVersion, versionsOfRegion } from "./snapshots/region-versions.ts";
export { decodeVersion, readCut } from "./snapshots/snapshot-format.ts";
export { changeItemsMax, live, snapshotsMax } from "./snapshots/snapshot-records.ts";
export type { Cuts, Schedule, Snapshot, SnapshotChange, Version, VersionId } from "./snapshots/snapshot-records.ts";
export { listDirectoryAt, listSchedules, listSnapshots, listVersionedKeys, listVersions, seekAt } from "./snapshots/snapshot-scans.ts";
export type { DirectoryPage } from "./snapshots/snapshot-scans.ts";
export type { ReadableState } from "./snapshots/view.ts";
export { keepSettingsKey } from "./format/keys.ts";
export { dedupeFilesMax } from "./dedupe/dedupe-records.ts";
export type { BackReference, DedupeChange, Fingerprint, QueuedFile } from "./dedupe/dedupe-records.ts";
export { isCandidate } from "./content/accounting.ts";
export { deadSumKey, isLarge, isThin, mayBeHoled, smallSegmentBytes } from "./content/segment-queues.ts";
export { candidateKey, deadRange, holedRange, leftPlaceKey, leftPlaceRange, parseLeftPlaceKey, thinRange } from "./format/keys.ts";
export type { RegionId } from "./references/homes.ts";
export type { ReclaimStep } from "./references/reference-format.ts";
export { nextReferenceStep } from "./references/reference-pass.ts";
export { refersBack } from "./references/reference-state.ts";
export { visitExtents } from "./content/file-ranges.ts";
export type { CacheChanges, CacheTrail } from "./keep/cache-changes.ts";
export { cacheName, isCached, isCacheOnly, isKeptTop } from "./keep/cache-marks.ts";
export { keepSettingsCodec } from "./keep/keep-format.ts";
export { keepItemsMax, keepRootsMax, noLock } from "./keep/keep-records.ts";
export type { CacheDirectory, Due, KeepChange, KeepRoot, KeepSettings, KeepSums } from "./keep/keep-records.ts";
export type { RetentionDefault, RetentionLock, TopUse, WaitingFile, WaitingStep } from "./keep/keep-records.ts";
export { isOpenElsewhere, openElsewhereName, openElsewhereValue } from "./keep/retention.ts";
export { isLockByClient, isOwnXattr, isRetained, legalHoldName, lockOf, retainUntilName, xattrLocks } from "./keep/retention.ts";
export { parseTrashEntryKey, trashEntryKey } from "./format/keys.ts";
export { readTrashId, writeTrashId } from "./trash/trash-format.ts";
export { isEntryOf, trashItemsMax, trashRootsMax } from "./trash/trash-records.ts";
export type { TrashChange, TrashId, TrashRoot, TrashSettings, TrashSums } from "./trash/trash-records.ts";
export type { Expiry } from "./trash/trash-state.ts";
export { readCaller, writeCaller } from "./format/command-parts.ts";
export { isModified, listChangedRecords } from "./snapshots/changed-records.ts";
export { historyPage, listChangedSpans } from "./snapshots/history.ts";
export type { FileSpan, History, HistoryPage, HistoryPosition, SpanPage } from "./snapshots/history.ts";
export type { ChangedPage, ChangedRecord, CutPair } from "./snapshots/changed-records.ts";
export { BatchReader, FeedGap } from "./feed/batch-reader.ts";
export type { PageSource } from "./feed/batch-reader.ts";
export { EventPlaces, findDirectory } from "./feed/event-places.ts";
export type { FoundDirectory, Link as FoundLink, PlaceSource } from "./feed/event-places.ts";
export { feedDropBatchesMax, webhooksMax } from "./feed/feed-records.ts";
export type { FeedBatch, FeedChange, FeedEvent, FeedSettings, Webhook } from "./feed/feed-records.ts";
export { unknownUid, watchEventOf } from "./feed/watch-events.ts";
export type { FeedPage, WatchEvent, WatchQuery } from "./feed/watch-events.ts";
export { treeItemsMax, treesMax } from "./trees/tree-records.ts";
export type { ReduceSetting, Reduction, TableChange, Tree, TreeChange, TreeUse } from "./trees/tree-records.ts";
export { readAccount, readAmount, writeAccount, writeAmount } from "./quotas/quota-format.ts";
export { accountKinds, accountName, limitInForce, measures, noAmount, quotasMax } from "./quotas/quota-records.ts";
export type { Account, Amount, CreditAnswer, CreditWish, Limit, Measure } from "./quotas/quota-records.ts";
export type { Quota, QuotaChange, QuotaNews, QuotaReport, TreePlace } from "./quotas/quota-records.ts";
export { unallocatedBytes } from "./state/queries.ts";
export { listInodeNumbers } from "./state/state-scans.ts";
export { groupOfNew } from "./operations/make-node.ts";
export { trashTimeUs } from "./trash/note-removal.ts";
export { inheritedBytes, nameGrowthBytes, xattrGrowthBytes } from "./quotas/charges.ts";
export { rulesWithCatchUp, rulesWithFullCharges, rulesWithSixLeaders, rulesWithViewFacts } from "./rules-version.ts";
export { goesWithWork, isOwnWork, isStash, isVersionRecord, knowsDrafts, makesDraftOfFile, stashName } from "./drafts/draft-rules.ts";
export { rulesWithCheckups, rulesWithClasses, rulesWithDiscards, rulesWithTenures } from "./rules-version.ts";
export { withoutReap } from "./operations/link-unlink.ts";
export { hasOrigin, isFromBucket, isOriginTop, isUnlisted, originName, shownAllocatedBytes } from "./origins/origin-marks.ts";
export { millisecondsOf } from "./origins/unsent-state.ts";
export { hasWriteBack, isBacked, isLocal, lacksBytes, writtenBytesMax } from "./origins/origin-marks.ts";
export {
  conflictsName,
  finalKeyOf,
  keyOf,
  isExported,
  isOwnName,
  isUsableName,
  keyBytesMax,
  lostKeyName,
  mayImport,
} from "./origins/origin-keys.ts";
export { frozenStepBytes } from "./origins/write-back-records.ts";
export type { Doubt, OwnKey, UnsentInode, Waiting, WriteBackStep } from "./origins/write-back-records.ts";
export { evictedBytesMax, noOriginSums, originItemsMax, skippedKeysMax } from "./origins/origin-records.ts";
export type {
  ImportedFile,
  OriginChange,
  OriginMark,
  OriginRange,
  OriginSums,
  RemovedFile,
  SkippedKeys,
} from "./origins/origin-records.ts";
export { bytesOfRanges, originMarkOf } from "./origins/origin-state.ts";

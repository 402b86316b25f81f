/**
 * Who may make which call, written by hand. It must not be derived from the definitions, because it
 * is the second opinion on them. A new call needs its place here.
 */
const words = (text: string): readonly string[] => text.trim().split(/\s+/);

/** Each call once, under the least role that may make it. */
export const callsByRole: Readonly<Record<"all" | "viewer" | "operator" | "admin" | "none", readonly string[]>> = {
  all: words("enrol enrolByTicket enrolByIdentity renew keyring link nodeList loginBegin loginFinish logout"),
  viewer: words(`
    status health events figures busyTimes space top driveList diskList encryptionStatus maintenanceList workerList timeShow upgradeShow
    hostList gatewayList volumeList clientList rateList tenantList tierStatus originStatus siteStatus indexStatus indexUsers indexAges
    policyList trashShow quotaList retentionList reduceList cacheList snapshotList scheduleList scrubShow
  `),
  operator: words(`
    driveAdd driveRemove driveSet driveReplace diskLight scrub fsck fsckStop
    nodeDrain maintenanceStart maintenanceStop rebalance workerStart
    preview rateSet tenantSet keyList kmsList fileInfo indexReset indexQuery indexUsage
    policySet policyPlan policyShow trashSet quotaSet quotaRemove retentionShow reduceSet reduceStatus cacheSet
    snapshotCreate snapshotDiff scheduleSet
    siteVerify sitePause siteResume siteConflictList tierFlush warmup drill originRefresh originEvict noticeList noticeTest
    originFlush originConflicts
    browseDirectory browseVersions browseTrash restorePlan restoreStart restoreList restoreStop
    scrubStop volumeChange bucketList bucketSizes bucketCreate
  `),
  admin: words(`
    shutdown safetySet nodeRemove nodeFail encryptionRotate encryptionConvert clientEvict tenantCreate tenantRemove keyCreate keyRevoke
    kmsAdd kmsCheck kmsSet kmsRemove diskAutoDrain
    retentionSet retentionHold retentionRelease retentionRemove cacheRemove treeDiscard snapshotDelete snapshotRestoreSettings scheduleRemove
    volumeDelete volumeRollback bucketSet bucketDelete transferPlan originAdd originRemove
    feedRead feedShow feedSet webhookAdd webhookRemove tierSet tierRemove timeConfirm upgradeFinish noticeAdd noticeRemove
    siteToken siteAdd siteSet sitePromote siteRotate siteRemove siteResolve
    principalSet principalRemove principalList issuerSet issuerRuleSet issuerRemove issuerList authorityList authorityRotate
    tokenCreate tokenList tokenRevoke enrolmentList enrolmentRevoke audit
    loginProviderSet loginProviderShow loginProviderRemove personList personRevoke personAllow keyRuleSet keyRuleList keyRuleRemove
  `),
  none: words(`
    nodeJoin trustChange keyFetch keyAssume report openDrive rotateKey convertContainer rebuild sum verify history traffic mountTraffic
    ownBusyTimes switchLight notices
  `),
};

/** Beside those of `all`. */
export const callsOfTenantAdmins: readonly string[] = words(`
  kmsAdd kmsCheck kmsList kmsSet kmsRemove
  tenantList rateList quotaList keyCreate keyList keyRevoke policySet policyPlan policyShow policyList trashSet trashShow
  snapshotCreate snapshotList snapshotDelete snapshotDiff scheduleSet scheduleList scheduleRemove
  browseDirectory browseVersions browseTrash restorePlan restoreStart restoreList restoreStop
  volumeList volumeChange volumeDelete volumeRollback bucketList bucketSizes bucketCreate bucketSet bucketDelete transferPlan
`);

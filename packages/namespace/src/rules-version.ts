/**
 * The version of the rules by which commands change the state.
 *
 * Nodes of different releases apply the same log, and must get the same state. So a release that
 * changes the effect of a command, or adds one, raises `rulesVersionMax`. It keeps the old
 * behaviour while `rulesVersion` in the superblock is lower. The command `raiseRules` switches all
 * replicas of a shard at the same entry.
 */
import { CfsError } from "@cfs/core";

/** This release knows all rules from version 1 up to this one. */
export const rulesVersionMax: number = 13;
/** That of 0.3.0. Older rules only replay: a shard gets these before it is served. */
export const rulesVersionMin: number = 10;
/** The first version with the S3 tier. */
export const rulesWithTier: number = 2;
/** The first version in which a transaction may have several commands. */
export const rulesWithSeries: number = 3;
/** The first version in which bitmaps may list the regions of a file. */
export const rulesWithBitmaps: number = 4;
/** The first version in which the session of a silent mount is suspended, and does not end. */
export const rulesWithSuspension: number = 5;

/** The first version with lists of waste, and in which writers wait for garbage to be freed. */
export const rulesWithWasteLists: number = 11;
/** The first version with keys and sums that follow from segments, and with marks of sweeps. */
export const rulesWithDerivedKeys: number = 11;

/** The first version in which the state knows all users of each segment, and left places. */
export const rulesWithReferences: number = 11;

/** The first version in which a shard keeps the progress of its scrub. */
export const rulesWithScrub: number = 7;
/** The first version in which link counts are cross-checked. */
export const rulesWithLinkWitness: number = 7;

/** The first version with snapshots, and with the homes of inodes. */
export const rulesWithSnapshots: number = 6;
/** The first version in which all nodes take the context of a trace. */
export const rulesWithTraces: number = 6;
/** The first version in which a series may make directories. */
export const rulesWithDirectorySeries: number = 6;
/** The first version with settings for dedupe and compression, and with fingerprints. */
export const rulesWithDedupe: number = 6;
/** The first version with rules for principals of Kerberos. */
export const rulesWithKerberos: number = 6;
/** The first version with groups of voters, and with epochs that lack some shards. */
export const rulesWithDarkShards: number = 6;
/** The first version with other sites. */
export const rulesWithSites: number = 6;
/** The first version in which the trash makes space for a file of another site. */
export const rulesWithTrashShrink: number = 7;
/** The first version with tenants. An older node would issue certificates without their tenant. */
export const rulesWithTenants: number = 6;
/** The first version in which the lease of each coordinator is shorter than an election timeout. */
export const rulesWithShortLease: number = 6;
/** The first version in which a node can be in maintenance. */
export const rulesWithMaintenance: number = 6;

/** The first version in which the trash keeps no draft, and a finished draft waits for its lock. */
export const rulesWithDrafts: number = 7;
/** The first version in which a retention default covers what fsck reconnects. */
export const rulesWithFoundArrivals: number = 7;
/** The first version in which a tenant can get another directory. */
export const rulesWithMovedTenants: number = 7;

/** The first version in which a leader sends the records that it has changed. */
export const rulesWithBatches: number = 8;
/** The first version in which a scrub compares the replicas of a shard. */
export const rulesWithComparison: number = 8;
/** The first version in which all servers show their lineage to clients. */
export const rulesWithLineage: number = 8;
/** The first version in which a log entry may have several commands. */
export const rulesWithBundles: number = 8;
/** The first version with classes of drives, and with codes that directories choose. */
export const rulesWithClasses: number = 8;
/** The first version whose superblock says how data is spread. */
export const rulesWithSpreading: number = 11;
/** The first version in which each shard fails over by itself. */
export const rulesWithTenures: number = 8;
/** The first version in which all servers answer checkups, and exclude half-dead ones. */
export const rulesWithCheckups: number = 11;

/** The first version in which a server may make the folder of discarded trees. */
export const rulesWithDiscards: number = 9;
/** The first version with issuers of identity tokens, and with the grant `manage:PATH`. */
export const rulesWithIssuers: number = 9;
/** The grants viewer, operator and tenant-admin:ID. The removal of a tenant ends the last one. */
export const rulesWithRoles: number = 10;
/** The first version in which no time ends an enrolment. */
export const rulesWithLastingMembers: number = 11;

/** The first version with a login provider, and with rules for short S3 keys. */
export const rulesWithLogins: number = 10;
/** The first version with stamps of segments, and in which all servers name the blocks of files. */
export const rulesWithStamps: number = 10;

/** The first version in which a file with hard links lists its directories and their trees. */
export const rulesWithLinkTrees: number = 11;
/** The first version in which shards lend each other inode counts. */
export const rulesWithLoans: number = 11;
/** Drives keep backlogs over a restart, and the keys of the last batch of their state. */
export const rulesWithCatchUp: number = 11;
/** The first version in which the second shard has the voters of the first, and files of `/`. */
export const rulesWithRootFiles: number = 11;
/** The first version whose servers know the leases and messages for mounts that work together. */
export const rulesWithSharedWork: number = 11;
/** The first version with chains of transactions, and in which a mount may name a home (`via`). */
export const rulesWithChains: number = 11;
/** Servers give open allotments, and all nodes store the large segments of streams. */
export const rulesWithStreams: number = 11;
/** Servers give read plans for files in snapshots. */
export const rulesWithViewPlans: number = 11;
/** Quotas count large attributes, many names and the trash. A schedule can have `resumesMs`. */
export const rulesWithFullCharges: number = 11;
/** The first version in which commands queue the work of the S3 tier. */
export const rulesWithTierQueues: number = 11;

/** The first version with the list of the restores that servers run. */
export const rulesWithRestoreJobs: number = 10;

/** The first version with screenings for fsck, and with repairs under a condition. */
export const rulesWithScreening: number = 11;
/** The first version in which a repair makes a private folder for the inodes without a name. */
export const rulesWithLostFolders: number = 13;
/** The first version in which a shard keeps the results of long counts. */
export const rulesWithFigures: number = 11;
/** The first version in which a cluster can shrink to one voter. */
export const rulesWithShrink: number = 11;
/** The first version in which a mount may claim its shards again on the same connection. */
export const rulesWithRepeatedClaims: number = 11;
/** A node that knows this version has an adapter for the mounts of 0.1.0 and 0.2.0. */
export const rulesWithMountAdapter: number = 11;
/** A node that knows this version says in its welcome whether it holds an upgrade. */
export const rulesWithHold: number = 11;
/** The first version in which nodes without flash leave their votes to others. */
export const rulesWithFlashVoters: number = 11;
/** The first version in which all of six nodes vote in some shards. */
export const rulesWithSixLeaders: number = 11;
/** The first version in which all servers read many inodes of a view for one call. */
export const rulesWithViewFacts: number = 11;
/** The first version in which an unlink can reap its file. */
export const rulesWithJoinedReaps: number = 12;
/** The first version in which a mount packs many files into one segment. */
export const rulesWithGroups: number = 12;
/** The first version in which a directory can show a bucket. */
export const rulesWithOrigins: number = 12;
/**
 * The first version in which all servers know raw devices, and none can go back to one that does
 * not.
 */
export const rulesWithDevices: number = 12;
/** The first version in which a shard stores the damage that could not be repaired. */
export const rulesWithStoredDamage: number = 13;
/** The first version in which the trash does not guess who has removed a name. */
export const rulesWithUnknownRemovers: number = 13;
/** The first version in which raw devices get a signature, and can grow. */
export const rulesWithSignatures: number = 13;
/** The first version in which write-back records renames, and files that go before their upload. */
export const rulesWithUploadOrder: number = 13;

/** A node must stop rather than apply a log by other rules than its peers. */
export function mustKnowRules(version: number): void {
  if (version <= rulesVersionMax) return;
  throw new CfsError("NOT_SUPPORTED", `the file system uses rules version ${version}, and this release knows only ${rulesVersionMax}`, {
    details: { next: "install the release of cfs that the other servers run" },
  });
}

/** Handlers of the admin service with fixed answers, for the tests of calls. */
import { CfsError } from "@cfs/core";
import type { Handlers } from "@cfs/rpc";
import type {
  AdminService,
  Client,
  Drive,
  FsckProgress,
  Node,
  ScrubProgress,
  StatusReply,
  TierProgress,
  TierReply,
  Wait,
} from "../generated/messages.ts";

const wait: Wait = {
  waiter: "0123456789abcdef0123456789abcdef",
  holders: ["fedcba9876543210fedcba9876543210"],
  kind: "lock",
  mode: "write",
  waitedMs: 12_000,
  inode: 2 ** 40,
  path: "/größe",
  isPathPublic: true,
};

export const drive: Drive = {
  driveId: "00112233445566778899aabbccddeeff",
  path: "/data/größe",
  state: "DRIVE_ONLINE",
  capacityBytes: 2 ** 52,
  usedBytes: 12_345_678_901,
  reservedBytes: 1_073_741_824,
  readErrors: 0,
  writeErrors: 1,
  checksumErrors: 2,
  reason: "",
  node: 1,
  fragmentBytes: 4096,
};

export const status: StatusReply = {
  clusterId: "c".repeat(32),
  nodeId: "d".repeat(32),
  version: "0.1.0",
  uptimeMs: 86_400_000,
  capacityBytes: 2 ** 52,
  usedBytes: 12_345_678_901,
  availableBytes: 1,
  atRiskBytes: 0,
  connections: 3,
  drives: [drive],
  warnings: ["data is not redundant: one drive"],
  waits: [wait],
  verdict: null,
  trend: null,
  details: { journal: { entries: 5, isFull: false, note: null, sizes: [1, "two", { three: 3 }] } },
};

/** Never answers by itself; tells what it saw of its signal. */
export interface Observed {
  aborts: unknown[];
  requests: unknown[];
}

export function adminHandlers(observed: Observed): Handlers<AdminService> {
  return {
    async status() {
      return status;
    },
    async driveList() {
      return { drives: [drive, { ...drive, state: "DRIVE_FAILED", reason: "read error" }] };
    },
    async driveAdd({ path }) {
      if (path === "") throw new CfsError("INVALID", "a drive needs a path: größer als 0 %");
      return { drive: { ...drive, path } };
    },
    async driveRemove(request, { signal }) {
      observed.requests.push(request);
      if (!request.force) {
        await new Promise((_, reject) => {
          signal.addEventListener("abort", () => {
            observed.aborts.push(signal.reason);
            reject(signal.reason);
          });
        });
      }
      return { drive: null };
    },
    async driveReplace({ oldDriveId }) {
      throw new TypeError(`a bug near ${oldDriveId}`);
    },
    async *scrub({ bytesPerSecondMax }, { signal }) {
      for (let at = 1; ; at++) {
        if (signal.aborted) {
          observed.aborts.push(signal.reason);
          return;
        }
        const isDone = at === bytesPerSecondMax;
        yield scrubProgress(at, isDone);
        if (isDone) return;
        await new Promise((resolve) => setImmediate(resolve));
      }
    },
    async *fsck({ repair }) {
      yield fsckProgress("directory tree");
      if (!repair) throw new CfsError("CORRUPT", "inode 65537 has no entry");
      yield { ...fsckProgress("link counts"), isDone: true };
    },
    async clientList() {
      return { clients: [client], waits: [wait] };
    },
    async clientEvict() {
      return { client };
    },
    async nodeList() {
      return { nodes: [node], version: "", nowMs: 0, removedIds: [] };
    },
    async nodeJoin({ nodeId }, { isForwarded }) {
      observed.requests.push({ nodeId, isForwarded });
      return { clusterId: "c".repeat(32), number: 2, shards: 1 };
    },
    async nodeRemove({ number }) {
      observed.requests.push({ number });
      return {};
    },
    ...tierHandlers,
    ...indexHandlers,
    ...siteHandlers,
    ...snapshotHandlers,
    ...trashHandlers,
    ...tenantHandlers,
    ...keyHandlers,
    ...keepHandlers,
    ...quotaHandlers,
    ...reduceHandlers,
    ...feedHandlers,
    fileInfo: () => Promise.reject(new CfsError("NOT_FOUND", "the file system has no files")),
    ...insightHandlers,
    rateSet: async () => ({ rates: [] }),
    rateList: async () => ({ rates: [] }),
    nodeDrain: async () => ({}),
    maintenanceStart: async () => ({ servers: [], risk: "" }),
    maintenanceStop: async () => ({ servers: [], risk: "" }),
    maintenanceList: async () => ({ servers: [], risk: "" }),
    workerList: async () => ({ workers: [], silentNodes: [] }),
    workerStart: async () => ({ nodes: [] }),
    rebalance: async () => ({ remainingBytes: 0 }),
    async trustChange() {
      return { errno: 0 };
    },
    async shutdown() {
      return { pid: 7, pidSpace: "boot pid:[1]" };
    },
  };
}

export const node: Node = {
  number: 1,
  nodeId: "d".repeat(32),
  address: "10.0.0.1:9400",
  labels: ["rack=r7"],
  state: "NODE_UP",
  role: "ROLE_COORDINATES",
  leads: 1,
  replicas: 1,
  shards: 1,
  drives: 6,
  isDraining: false,
  maintenanceUntilSec: 0,
  version: "0.3.0",
  isSelf: true,
};

const client: Client = {
  clientId: "0123456789abcdef0123456789abcdef",
  host: "vm",
  mountpoint: "/mnt/cfs",
  peer: "10.0.0.7:40122",
  isConnected: true,
  connectedMs: 61_000,
  certificate: "",
  leases: 12,
  isSuspended: false,
  version: "0.3.0",
  detours: [{ toNode: 3, relayNode: 2 }],
};

async function* tierWork(): AsyncGenerator<TierProgress> {
  yield { phase: "", doneBytes: 0, totalBytes: 0, fileCount: 0, findings: [] };
}

const idle = { operations: 0, readBytes: 0, writtenBytes: 0 };
const trend = { state: "unknown", bytesPerDay: 0, fullMs: 0, basisMs: 0, text: "" } as const;
const insightHandlers: Pick<Handlers<AdminService>, "health" | "events" | "figures" | "space" | "top"> = {
  health: async () => ({ verdict: { level: "ok", isServing: true, reasons: [], mayFail: null } }),
  events: async () => ({ events: [], position: "", omittedCount: 0 }),
  figures: async () => ({ stepMs: 2_000, steps: [], silentNodes: [] }),
  space: async () => ({ totalBytes: 0, parts: [], bucketBytes: 0, bucketOnlyBytes: 0, samples: [], trend }),
  top: async () => ({ windowMs: 2_000, total: idle, mounts: [], users: [], directories: [], files: [], mountCount: 0 }),
};

const feed = { isOn: false, keepMs: 0, eventsMax: 0, eventCount: 0, oldestMs: 0, webhooks: [] };
const feedHandlers = {
  feedRead: async () => ({ events: [], next: "", isGap: false, completeUntilMs: 0 }),
  feedShow: async () => feed,
  feedSet: async () => feed,
  webhookAdd: async () => ({ webhook: null, secret: "" }),
  webhookRemove: async () => feed,
};

const retained = async () => ({ kind: "file", path: "/f", snapshot: "", untilMs: 0, isHeld: false, rule: null }) as const;
const keepHandlers = {
  retentionSet: retained,
  retentionHold: retained,
  retentionRelease: retained,
  retentionRemove: retained,
  retentionShow: retained,
  retentionList: async () => ({ defaults: [], snapshots: [], lockedCount: 0, heldCount: 0, waitingCount: 0 }),
  cacheSet: async () => ({
    path: "/kv",
    ttlMs: 0,
    sizeBytes: 1,
    countedMs: 0,
    usedBytes: 0,
    fileCount: 0,
    expiredCount: 0,
    evictedCount: 0,
  }),
  cacheRemove: async () => ({ caches: [] }),
  encryptionStatus: async () => ({ isEncrypted: false, drives: [] }),
  encryptionRotate: async () => ({ rotatedCount: 0, problems: [], drives: [] }),
  async *encryptionConvert() {
    yield { doneBytes: 0, totalBytes: 0, problems: [] };
  },
  cacheList: async () => ({ caches: [] }),
};

const trash = { directories: [], entryCount: 0, heldBytes: 0 };
const noKey = (): Promise<never> => Promise.reject(new CfsError("NOT_FOUND", "the cluster has no access keys"));
const keyHandlers = { keyCreate: noKey, keyRevoke: noKey, keyFetch: noKey, keyList: async () => ({ keys: [] }) };
const noTenant = (): Promise<never> => Promise.reject(new CfsError("NOT_FOUND", "the cluster has no tenants"));
const tenantHandlers = { tenantCreate: noTenant, tenantSet: noTenant, tenantRemove: noTenant, tenantList: async () => ({ tenants: [] }) };
const noQuota = (): Promise<never> => Promise.reject(new CfsError("NOT_FOUND", "the cluster has no quotas"));
const quotaHandlers = { quotaSet: noQuota, quotaRemove: noQuota, quotaList: async () => ({ quotas: [], next: "" }) };
const reduced = { path: "/", dedupe: "off", compress: "lz4", afterSec: 86_400, strayBytes: 0, isCounting: false } as const;
const savings = { logicalBytes: 0, storedBytes: 0, dedupeSavedBytes: 0, compressionSavedBytes: 0, deltaSavedBytes: 0 };
const reduceHandlers = {
  reduceSet: async () => reduced,
  reduceList: async () => ({ directories: [], directoryCount: 0, savings, waitingBytes: 0, doneBytes: 0, isSettled: true }),
  async *reduceStatus() {
    yield { directory: reduced, savings };
  },
};
const trashHandlers = { trashSet: async () => trash, trashShow: async () => trash };

const schedule = { path: "/", everyMs: 60_000, keepCount: 1, keepDailyCount: 0, snapshotCount: 0, lastMs: 0, failure: "" };
const snapshot = {
  name: "weekly",
  path: "/",
  timeMs: 0,
  isScheduled: false,
  ownBytes: 0,
  bucketOnlyBytes: 0,
  consistencyPoint: 1,
  inode: 1,
};
const snapshotHandlers = {
  async *snapshotDiff() {
    yield { changes: [], readCount: 0 };
  },
  scheduleSet: async () => ({ schedule }),
  scheduleList: async () => ({ schedules: [] }),
  scheduleRemove: async () => ({ schedule }),
  snapshotCreate: async () => ({ snapshot, unflushed: [] }),
  snapshotList: async () => ({ snapshots: [], heldBytes: 0, isCurrent: true }),
  snapshotDelete: async () => ({ snapshot }),
  snapshotRestoreSettings: async () => ({ settings: [{ path: "/data", kind: "quota", problem: "" }] }),
};

const noSite = (): never => {
  throw new CfsError("NOT_FOUND", "no directory is shared with another site");
};
const siteHandlers = {
  siteToken: noSite,
  siteAdd: noSite,
  siteSet: noSite,
  sitePromote: noSite,
  siteRotate: noSite,
  siteRemove: noSite,
  siteVerify: noSite,
  siteResolve: noSite,
  siteStatus: noSite,
  sitePause: noSite,
  siteResume: noSite,
  siteConflictList: noSite,
};

const noIndex = (): never => {
  throw new CfsError("NOT_SUPPORTED", "the index is off");
};
const indexHandlers = {
  indexStatus: noIndex,
  indexReset: noIndex,
  indexQuery: noIndex,
  indexUsers: noIndex,
  indexUsage: noIndex,
  indexAges: noIndex,
};

const noTier = async (): Promise<TierReply> => ({ tier: null });
const tierHandlers = { tierStatus: noTier, tierSet: noTier, tierFlush: tierWork, tierRemove: tierWork, warmup: tierWork, drill: tierWork };

function scrubProgress(at: number, isDone: boolean): ScrubProgress {
  const findings = at === 1 ? ["fragment 3 of segment 7: bad checksum"] : [];
  return { bytesChecked: at, bytesTotal: 100, fragmentsChecked: at, fragmentsBad: 0, fragmentsRepaired: 0, findings, isDone };
}

function fsckProgress(phase: string): FsckProgress {
  return { phase, itemsChecked: 1, itemsTotal: 2, problemsFound: 0, problemsRepaired: 0, findings: [], isDone: false };
}

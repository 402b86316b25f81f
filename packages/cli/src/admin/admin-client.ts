/**
 * Calls of the admin service of one server: connected once, with a deadline on everything that has
 * an end.
 *
 * Invariant: the connection is closed when `withAdmin` returns, and an interrupted command cancels
 * its call at the server.
 */
import { adminService, dashboardService, trustService } from "@cfs/api";
import type {
  AccessKey,
  AuditReply,
  AuthorityListReply,
  AuthorityRotateRequest,
  CacheInfo,
  CacheListReply,
  CacheSetRequest,
  ClientEvictReply,
  ClientListReply,
  DashboardLinkReply,
  DriveListReply,
  DriveReply,
  EnrolmentRecord,
  EventsReply,
  EventsRequest,
  FeedReadReply,
  FeedReadRequest,
  FeedReply,
  FeedSetRequest,
  FiguresReply,
  FileInfoReply,
  FileInfoRequest,
  FsckProgress,
  FsckRequest,
  IndexQueryReply,
  IndexQueryRequest,
  IndexStatusReply,
  IndexUsageReply,
  IndexUsageRequest,
  IndexUsersReply,
  IndexUsersRequest,
  KeyCreateReply,
  KeyCreateRequest,
  NodeListReply,
  QuotaListReply,
  QuotaListRequest,
  QuotaReply,
  QuotaSetRequest,
  QuotaTarget,
  RateListReply,
  RateSetRequest,
  RetentionHoldRequest,
  RetentionInfo,
  RetentionListReply,
  RetentionSetRequest,
  ScheduleInfo,
  ScheduleSetRequest,
  ScrubProgress,
  ScrubRequest,
  ShutdownReply,
  SnapshotCreateReply,
  SnapshotCreateRequest,
  SnapshotDiffReply,
  SnapshotDiffRequest,
  SnapshotInfo,
  SnapshotListReply,
  SpaceReply,
  StatusReply,
  Tenant,
  TenantCreateRequest,
  TenantReply,
  TenantSetRequest,
  TierProgress,
  TierReply,
  TierSetRequest,
  Token,
  TokenCreateReply,
  TokenCreateRequest,
  TopReply,
  TopRequest,
  TrashReply,
  TrashSetRequest,
  Verdict,
  WebhookAddReply,
  WebhookAddRequest,
  WorkerListReply,
} from "@cfs/api";
import { isOfOtherCluster, noCertificateFits, OwnCertificate } from "@cfs/client";
import { CfsError, silentLogger, SteadyClock, systemClock } from "@cfs/core";
import type { ServerStreamMethod, UnaryClient, UnaryMethod } from "@cfs/rpc";
import { Option } from "commander";
import { defaultPort, flag, formatServers, parseServers, type ServerAddress } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { certificateHome, certificateHomes } from "./certificate-home.ts";
import { withOldServers } from "./old-servers.ts";
import { reachServer } from "./reach-server.ts";

/**
 * Control commands answer within two seconds with what they know; the rest is for a machine that is
 * busy.
 */
const connectTimeoutMs = 5_000;
const callTimeoutMs = 15_000;
/** A new drive gets its journal files, and all segments are looked at before something leaves. */
const driveTimeoutMs = 120_000;

export const defaultServer: ServerAddress = { host: "127.0.0.1", port: defaultPort, others: [] };

export function serverOption(): Option {
  return new Option("--server <addresses>", "the server to ask, HOST:PORT; several of one cluster: HOST:PORT,HOST:PORT")
    .argParser(flag(parseServers))
    .default(defaultServer, formatServers(defaultServer))
    .env("CFS_SERVER");
}

export interface ServerFlags {
  readonly server: ServerAddress;
}

export interface WaitFlags extends ServerFlags {
  readonly wait: boolean;
}

export class AdminClient {
  readonly #client: UnaryClient;
  readonly #signal: AbortSignal;

  constructor(client: UnaryClient, signal: AbortSignal) {
    this.#client = client;
    this.#signal = signal;
  }

  /** HOST:PORT of the server that answers. */
  get address(): string {
    return this.#client.peer;
  }

  status(): Promise<StatusReply> {
    return this.#call(adminService.status, {}, callTimeoutMs);
  }

  async verdict(): Promise<Verdict> {
    return (await this.#call(adminService.health, {}, callTimeoutMs)).verdict;
  }

  events(request: EventsRequest): Promise<EventsReply> {
    return this.#call(adminService.events, request, callTimeoutMs + request.waitMs);
  }

  figures(sinceMs: number): Promise<FiguresReply> {
    return this.#call(adminService.figures, { sinceMs }, callTimeoutMs);
  }

  space(): Promise<SpaceReply> {
    return this.#call(adminService.space, {}, callTimeoutMs);
  }

  top(request: TopRequest): Promise<TopReply> {
    return this.#call(adminService.top, request, callTimeoutMs + request.windowMs);
  }

  driveList(): Promise<DriveListReply> {
    return this.#call(adminService.driveList, {}, callTimeoutMs);
  }

  driveAdd(node: number, path: string): Promise<DriveReply> {
    return this.#call(adminService.driveAdd, { node, path }, driveTimeoutMs);
  }

  driveRemove(driveId: string, force: boolean): Promise<DriveReply> {
    return this.#call(adminService.driveRemove, { driveId, force }, driveTimeoutMs);
  }

  driveReplace(oldDriveId: string, newPath: string): Promise<DriveReply> {
    return this.#call(adminService.driveReplace, { oldDriveId, newPath }, driveTimeoutMs);
  }

  scrub(request: ScrubRequest): AsyncGenerator<ScrubProgress, void, void> {
    return this.stream(adminService.scrub, request);
  }

  fsck(request: FsckRequest): AsyncGenerator<FsckProgress, void, void> {
    return this.stream(adminService.fsck, request);
  }

  fileInfo(request: FileInfoRequest): Promise<FileInfoReply> {
    return this.#call(adminService.fileInfo, request, driveTimeoutMs);
  }

  clientList(): Promise<ClientListReply> {
    return this.#call(adminService.clientList, {}, callTimeoutMs);
  }

  clientEvict(client: string): Promise<ClientEvictReply> {
    return this.#call(adminService.clientEvict, { client }, callTimeoutMs);
  }

  nodeList(): Promise<NodeListReply> {
    return this.#call(adminService.nodeList, {}, callTimeoutMs);
  }

  async nodeDrain(number: number, undo: boolean): Promise<void> {
    await this.#call(adminService.nodeDrain, { number, undo }, driveTimeoutMs);
  }

  async nodeRemove(number: number, force: boolean): Promise<void> {
    await this.#call(adminService.nodeRemove, { number, force }, driveTimeoutMs);
  }

  /** Resolves with the bytes that still have to move. */
  async rebalance(): Promise<number> {
    return (await this.#call(adminService.rebalance, {}, driveTimeoutMs)).remainingBytes;
  }

  workerList(): Promise<WorkerListReply> {
    return this.#call(adminService.workerList, {}, callTimeoutMs);
  }

  /** Resolves with the nodes on which it was stopped. */
  async workerStart(name: string): Promise<readonly number[]> {
    return (await this.#call(adminService.workerStart, { name }, callTimeoutMs)).nodes;
  }

  tierStatus(): Promise<TierReply> {
    return this.#call(adminService.tierStatus, {}, callTimeoutMs);
  }

  tierSet(request: TierSetRequest): Promise<TierReply> {
    return this.#call(adminService.tierSet, request, driveTimeoutMs);
  }

  tierFlush(): AsyncIterable<TierProgress> {
    return this.stream(adminService.tierFlush, {});
  }

  tierRemove(): AsyncIterable<TierProgress> {
    return this.stream(adminService.tierRemove, {});
  }

  warmup(path: string): AsyncIterable<TierProgress> {
    return this.stream(adminService.warmup, { path });
  }

  drill(sampleCount: number): AsyncIterable<TierProgress> {
    return this.stream(adminService.drill, { sampleCount });
  }

  feedRead(request: FeedReadRequest): Promise<FeedReadReply> {
    return this.#call(adminService.feedRead, request, driveTimeoutMs);
  }

  feedShow(): Promise<FeedReply> {
    return this.#call(adminService.feedShow, {}, callTimeoutMs);
  }

  feedSet(request: FeedSetRequest): Promise<FeedReply> {
    return this.#call(adminService.feedSet, request, driveTimeoutMs);
  }

  webhookAdd(request: WebhookAddRequest): Promise<WebhookAddReply> {
    return this.#call(adminService.webhookAdd, request, driveTimeoutMs);
  }

  webhookRemove(name: string): Promise<FeedReply> {
    return this.#call(adminService.webhookRemove, { name }, driveTimeoutMs);
  }

  rateSet(request: RateSetRequest): Promise<RateListReply> {
    return this.#call(adminService.rateSet, request, driveTimeoutMs);
  }

  rateList(): Promise<RateListReply> {
    return this.#call(adminService.rateList, {}, callTimeoutMs);
  }

  quotaSet(request: QuotaSetRequest): Promise<QuotaReply> {
    return this.#call(adminService.quotaSet, request, driveTimeoutMs);
  }

  quotaList(request: QuotaListRequest): Promise<QuotaListReply> {
    return this.#call(adminService.quotaList, request, driveTimeoutMs);
  }

  quotaRemove(target: QuotaTarget): Promise<QuotaReply> {
    return this.#call(adminService.quotaRemove, { target }, driveTimeoutMs);
  }

  trashSet(request: TrashSetRequest): Promise<TrashReply> {
    return this.#call(adminService.trashSet, request, driveTimeoutMs);
  }

  keyCreate(request: Omit<KeyCreateRequest, "accessKey" | "key">): Promise<KeyCreateReply> {
    return this.#call(adminService.keyCreate, { ...request, accessKey: "", key: "" }, callTimeoutMs);
  }

  async keyList(): Promise<readonly AccessKey[]> {
    return (await this.#call(adminService.keyList, {}, callTimeoutMs)).keys;
  }

  async keyRevoke(accessKey: string): Promise<AccessKey> {
    return (await this.#call(adminService.keyRevoke, { accessKey }, callTimeoutMs)).key;
  }

  tenantCreate(request: TenantCreateRequest): Promise<TenantReply> {
    return this.#call(adminService.tenantCreate, request, driveTimeoutMs);
  }

  tenantSet(request: TenantSetRequest): Promise<TenantReply> {
    return this.#call(adminService.tenantSet, request, callTimeoutMs);
  }

  async tenantList(): Promise<readonly Tenant[]> {
    return (await this.#call(adminService.tenantList, {}, callTimeoutMs)).tenants;
  }

  tenantRemove(name: string): Promise<TenantReply> {
    return this.#call(adminService.tenantRemove, { name }, driveTimeoutMs);
  }

  trashShow(): Promise<TrashReply> {
    return this.#call(adminService.trashShow, {}, callTimeoutMs);
  }

  retentionSet(request: RetentionSetRequest): Promise<RetentionInfo> {
    return this.#call(adminService.retentionSet, request, driveTimeoutMs);
  }

  retentionOf(call: `retention${"Hold" | "Release" | "Show"}`, request: RetentionHoldRequest): Promise<RetentionInfo> {
    return this.#call(adminService[call], request, driveTimeoutMs);
  }

  retentionRemove(path: string): Promise<RetentionInfo> {
    return this.#call(adminService.retentionRemove, { path }, driveTimeoutMs);
  }

  retentionList(): Promise<RetentionListReply> {
    return this.#call(adminService.retentionList, {}, callTimeoutMs);
  }

  cacheSet(request: CacheSetRequest): Promise<CacheInfo> {
    return this.#call(adminService.cacheSet, request, driveTimeoutMs);
  }

  cacheRemove(path: string): Promise<CacheListReply> {
    return this.#call(adminService.cacheRemove, { path }, driveTimeoutMs);
  }

  cacheList(): Promise<CacheListReply> {
    return this.#call(adminService.cacheList, {}, callTimeoutMs);
  }

  snapshotCreate(request: SnapshotCreateRequest): Promise<SnapshotCreateReply> {
    return this.#call(adminService.snapshotCreate, request, driveTimeoutMs);
  }

  snapshotList(waitMs: number): Promise<SnapshotListReply> {
    return this.#call(adminService.snapshotList, { waitMs }, callTimeoutMs + waitMs);
  }

  async snapshotDelete(name: string): Promise<SnapshotInfo> {
    return (await this.#call(adminService.snapshotDelete, { name }, driveTimeoutMs)).snapshot;
  }

  snapshotDiff(request: SnapshotDiffRequest): AsyncIterable<SnapshotDiffReply> {
    return this.stream(adminService.snapshotDiff, request);
  }

  async scheduleSet(request: ScheduleSetRequest): Promise<ScheduleInfo> {
    return (await this.#call(adminService.scheduleSet, request, driveTimeoutMs)).schedule;
  }

  async scheduleList(): Promise<readonly ScheduleInfo[]> {
    return (await this.#call(adminService.scheduleList, {}, callTimeoutMs)).schedules;
  }

  async scheduleRemove(path: string): Promise<ScheduleInfo> {
    return (await this.#call(adminService.scheduleRemove, { path }, driveTimeoutMs)).schedule;
  }

  indexStatus(): Promise<IndexStatusReply> {
    return this.#call(adminService.indexStatus, {}, callTimeoutMs);
  }

  indexReset(rebuild: boolean): Promise<IndexStatusReply> {
    return this.#call(adminService.indexReset, { rebuild }, driveTimeoutMs);
  }

  indexQuery(request: IndexQueryRequest): AsyncGenerator<IndexQueryReply, void, void> {
    return this.stream(adminService.indexQuery, request);
  }

  indexUsers(request: IndexUsersRequest): Promise<IndexUsersReply> {
    return this.#call(adminService.indexUsers, request, callTimeoutMs + driveTimeoutMs);
  }

  indexUsage(request: IndexUsageRequest): Promise<IndexUsageReply> {
    return this.#call(adminService.indexUsage, request, callTimeoutMs + driveTimeoutMs);
  }

  shutdown(graceMs: number): Promise<ShutdownReply> {
    return this.#call(adminService.shutdown, { graceMs }, callTimeoutMs + graceMs);
  }

  dashboardLink(): Promise<DashboardLinkReply> {
    return this.#call(dashboardService.link, { visitor: null }, callTimeoutMs);
  }

  tokenCreate(request: TokenCreateRequest): Promise<TokenCreateReply> {
    return this.#call(trustService.tokenCreate, request, callTimeoutMs);
  }

  async tokenList(): Promise<readonly Token[]> {
    return (await this.#call(trustService.tokenList, {}, callTimeoutMs)).tokens;
  }

  async tokenRevoke(id: string): Promise<Token | null> {
    return (await this.#call(trustService.tokenRevoke, { id }, callTimeoutMs)).record;
  }

  async enrolmentList(): Promise<readonly EnrolmentRecord[]> {
    return (await this.#call(trustService.enrolmentList, {}, callTimeoutMs)).enrolments;
  }

  async enrolmentRevoke(id: string): Promise<EnrolmentRecord | null> {
    return (await this.#call(trustService.enrolmentRevoke, { id }, callTimeoutMs)).enrolment;
  }

  authorityList(): Promise<AuthorityListReply> {
    return this.#call(trustService.authorityList, {}, callTimeoutMs);
  }

  authorityRotate(request: AuthorityRotateRequest): Promise<AuthorityListReply> {
    return this.#call(trustService.authorityRotate, request, callTimeoutMs);
  }

  audit(): AsyncGenerator<AuditReply, void, void> {
    return this.stream(trustService.audit, {});
  }

  call<Request, Reply>(method: UnaryMethod<Request, Reply>, request: Request, timeoutMs: number = driveTimeoutMs): Promise<Reply> {
    return this.#call(method, request, timeoutMs);
  }

  #call<Request, Reply>(method: UnaryMethod<Request, Reply>, request: Request, timeoutMs: number): Promise<Reply> {
    return this.#client.call(method, request, { timeoutMs, signal: this.#signal });
  }

  stream<Request, Reply>(method: ServerStreamMethod<Request, Reply>, request: Request): AsyncGenerator<Reply, void, void> {
    return this.#client.stream(method, request, { timeoutMs: Number.POSITIVE_INFINITY, signal: this.#signal });
  }
}

/**
 * Connects, does `work`, and disconnects. An unreachable server fails within a few seconds, naming
 * the address. `mayAskAny`: then another server of its cluster answers.
 */
export async function withAdmin<T>(
  server: ServerAddress,
  ui: Pick<Ui, "signal">,
  work: (admin: AdminClient) => Promise<T>,
  { mayAskAny = false }: { readonly mayAskAny?: boolean } = {},
): Promise<T> {
  using clock = new SteadyClock(systemClock());
  const options = { timeoutMs: connectTimeoutMs, signal: ui.signal };
  const certificate = await OwnCertificate.open({ clock, logger: silentLogger }, await certificateHome(server, "admin"), server, options);
  const parts = { clock, security: certificate?.security ?? null };
  try {
    await using client = await reachServer(parts, { server, cluster: certificate?.cluster ?? server, mayAskAny, ...options });
    const admin = new AdminClient(client, ui.signal);
    return await work(admin).catch(async (reason: unknown) => Promise.reject(await withOldServers(reason, () => admin.nodeList())));
  } catch (reason) {
    if (isOfOtherCluster(reason)) throw noCertificateFits(certificateHomes("admin"), server);
    throw certificate === null ? withUserHint(reason) : reason;
  }
}

/** A server of a cluster gives a certificate only to the user who runs it. */
function withUserHint(reason: unknown): unknown {
  if (!(reason instanceof CfsError) || reason.code !== "UNREACHABLE" || !reason.text.includes("needs a certificate")) return reason;
  const next =
    "on a server of a cluster, be the user who runs it; if systemd runs it, be root; a server without authority.secret gives no certificate";
  return new CfsError(reason.code, reason.text, { cause: reason, details: { ...reason.details, next } });
}

/** Gives this machine a new certificate if the cluster has other authorities now. */
export async function followAuthorities(server: ServerAddress, ui: Pick<Ui, "signal">): Promise<void> {
  using clock = new SteadyClock(systemClock());
  const options = { timeoutMs: callTimeoutMs, signal: ui.signal };
  await (
    await OwnCertificate.open({ clock, logger: silentLogger }, await certificateHome(server, "admin"), server, options)
  )?.follow(options);
}

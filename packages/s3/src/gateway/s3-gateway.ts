/** Builds an S3 gateway from its parts, in start order. It stops in the reverse order. */
import { addSessionMetrics, connectGateway } from "@cfs/client";
import type { CacheOptions, ConnectedVfs } from "@cfs/client";
import {
  addressError,
  CfsError,
  formatAddress,
  gatewayHostId,
  Periodic,
  readConfigText,
  rootInode,
  SteadyClock,
  systemClock,
  systemRandom,
} from "@cfs/core";
import type { Address, Clock, InodeNumber, Logger, ServerAddress } from "@cfs/core";
import type { FrontEndMetrics } from "@cfs/metrics";
import { CipherCounts } from "../encryption/object-keys.ts";
import { S3Server } from "../http/s3-server.ts";
import type { Answer } from "../http/s3-server.ts";
import { s3Service } from "../operations.ts";
import type { Root } from "../rules/bucket-jobs.ts";
import { BucketRoots } from "./bucket-roots.ts";
import { ClusterKeys } from "./cluster-keys.ts";
import { firstKeyOf, makeFirstBucket } from "./first-use.ts";
import type { FirstUse } from "./first-use.ts";
import { addGatewayMetrics, countAnswer } from "./gateway-metrics.ts";
import { KeyAccess } from "./key-access.ts";
import { KeyList } from "./key-list.ts";
import type { KeyListParts } from "./key-list.ts";
import { KeyTrade } from "./key-trade.ts";
import { TenantRates } from "./tenant-rates.ts";
import { readTlsFiles } from "./tls-files.ts";
import type { TlsPair, TlsPaths } from "./tls-files.ts";
import { parseTargets } from "./webhook-targets.ts";

export interface S3GatewayConfig {
  readonly server: ServerAddress;
  /** The directory that has the certificates of this machine. */
  readonly home: string;
  readonly cache?: CacheOptions | undefined;
  readonly listen: Address;
  /** The path of the directory that holds the buckets, from the top or from that of a tenant. */
  readonly root: string;
  readonly region: string;
  /** Each bucket is also the host BUCKET.DOMAIN. */
  readonly domains: readonly string[];
  /** Null: plain HTTP. */
  readonly tls: TlsPaths | null;
  /** Where /metrics is served; null for nowhere. */
  readonly metrics: Address | null;
  /** The file that names the targets of notifications; null for none. */
  readonly webhooksPath: string | null;
  /** A stop waits so long for the requests that are under way. */
  readonly graceMs: number;
  readonly first?: FirstUse;
  /** A server has started this process, which ends with it. */
  readonly isChild?: boolean;
}

export interface S3Gateway extends AsyncDisposable {
  readonly keyCount: number;
}

const certificateLookMs = 60_000;

export async function startS3Gateway(config: S3GatewayConfig, logger: Logger): Promise<S3Gateway> {
  const { listen, region, domains, first } = config;
  const tls = config.tls === null ? null : readTlsFiles(config.tls);
  await using owner = new AsyncDisposableStack();
  const metrics = await serveMetrics(owner, config, logger);
  const machineClock = systemClock();
  const { webhooksPath } = config;
  const targets = webhooksPath === null ? null : parseTargets(readConfigText(webhooksPath, "a file of webhooks"), machineClock);
  const connected = await connect(owner, config, logger);
  const { vfs, remote } = connected;
  const parts = { clock: remote.time.bounded(owner.use(new SteadyClock(machineClock))), random: systemRandom(), logger };
  const keys = await openKeys(owner, connected, { clock: machineClock, logger, firstKey: first && firstKeyOf(first) });
  const roots = new BucketRoots(vfs, config.root);
  const root = await roots.below(vfs.root);
  if (first !== undefined) await makeFirstBucket(vfs, root, first, logger);
  await vfs.whenDurable();
  const rates = vfs.root === rootInode ? new TenantRates(machineClock) : null;
  const access = new KeyAccess({ keys, roots, rates, vfs, clock: machineClock, checkLeases: () => remote.checkLeases() });
  const tokens = new KeyTrade({ ...parts, keys, ways: connected.ways });
  const background = { roots: () => allRoots(connected, roots, keys), webhooks: targets && { targets, feed: remote } };
  const cipherCounts = new CipherCounts();
  const service = owner.adopt(s3Service({ ...parts, region, background, drives: keys, kms: keys, cipherCounts }), (opened) =>
    opened.close(),
  );
  const counting = metrics === null ? {} : { onAnswer: (answer: Answer) => countAnswer(metrics.calls, answer) };
  const isReady = (): boolean => keys.isConfirmed;
  const server = await S3Server.listen(
    {
      ...parts,
      ...counting,
      hostId: gatewayHostId(remote.clusterId),
      isReady,
      keys: access,
      tokens,
      service: { ...service, interceptors: [access, ...service.interceptors] },
    },
    { ...listen, region, domains, tls },
  ).catch((reason: unknown) => {
    throw reason instanceof CfsError ? reason : addressError(listen, reason as NodeJS.ErrnoException);
  });
  owner.defer(() => server.close(config.graceMs));
  if (config.tls !== null && tls !== null) followCertificate(owner, { ...parts, server }, config.tls, tls);
  if (metrics !== null) {
    addGatewayMetrics(metrics, { server, keys, rates, cipherCounts });
    addSessionMetrics(metrics.set, () => [connected]);
  }
  const running = owner.move();
  return { keyCount: keys.count, [Symbol.asyncDispose]: () => running.disposeAsync() };
}

async function allRoots({ vfs, remote }: ConnectedVfs, roots: BucketRoots, { tenants }: KeyList): Promise<Root[]> {
  remote.checkLeases();
  const tops = new Set([vfs.root, ...Array.from(tenants.values(), ({ root }) => root as InodeNumber)]);
  const found = await Promise.all([...tops].map((top) => roots.existing(top)));
  return found.filter((root) => root !== null).map((root) => ({ vfs, root }));
}

async function serveMetrics(owner: AsyncDisposableStack, config: S3GatewayConfig, logger: Logger): Promise<FrontEndMetrics | null> {
  if (config.metrics === null) return null;
  const library = await import("@cfs/metrics");
  const metrics = await library.FrontEndMetrics.listen({ kind: "s3", name: formatAddress(config.listen) }, config.metrics, logger);
  return owner.adopt(metrics, () => metrics.close());
}

async function connect(
  owner: AsyncDisposableStack,
  { server, home, listen, cache, root, isChild }: S3GatewayConfig,
  logger: Logger,
): Promise<ConnectedVfs> {
  // An answer follows durability, and a client repeats a request that has none. So nothing that a
  // killed or silent gateway leaves may arrive later.
  const options = { server, home, name: `s3 gateway on ${formatAddress(listen)}`, isRepeatable: true, gathersSyncs: true };
  const gateway = { kind: "s3", address: formatAddress(listen), serves: [root] } as const;
  const connected = await connectGateway(logger, { ...options, gateway, cache, isChild, settings: { atime: "noatime" } });
  connected.vfs.conflicts.isRepeated = () => true;
  owner.defer(() => connected.close());
  if (connected.mayBeRoot) return connected;
  throw new CfsError("NOT_PERMITTED", "an S3 gateway acts for all users, and the certificate of this machine lacks the grant root", {
    details: { next: "start it with --token, and a token from: cfs admin token create --client --grant root" },
  });
}

async function openKeys(owner: AsyncDisposableStack, { ways }: ConnectedVfs, parts: Omit<KeyListParts, "source">): Promise<KeyList> {
  const source = new ClusterKeys(ways);
  const keys = new KeyList({ ...parts, source });
  owner.defer(async () => void (await Promise.all([keys.close(), source.close()])));
  await keys.start().catch((cause: unknown) => {
    const { code, text, details } = CfsError.from(cause);
    const isUnknown = code === "NOT_PERMITTED" || code === "NOT_IMPLEMENTED";
    throw new CfsError(code, `the cluster gives no access keys: ${text}`, {
      cause,
      details: isUnknown ? { next: "an S3 gateway needs this release on all servers" } : details,
    });
  });
  return keys;
}

/** A pair that does not fit, as in the middle of a renewal, leaves the old one in use. */
function followCertificate(
  owner: AsyncDisposableStack,
  { clock, logger, server }: { readonly clock: Clock; readonly logger: Logger; readonly server: S3Server },
  paths: TlsPaths,
  first: TlsPair,
): void {
  let used = first;
  const options = { intervalMs: certificateLookMs, failure: "the gateway keeps its old certificate" };
  const looks = new Periodic({ clock, logger }, options, async () => {
    const next = readTlsFiles(paths);
    if (next.cert.equals(used.cert)) return;
    server.setCertificate(next);
    used = next;
    logger.info("the gateway uses a new certificate");
  });
  owner.defer(() => looks.close());
  looks.start();
}

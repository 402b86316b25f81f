/** Opens the volumes of a cluster, of a directory, of a bucket or in memory. */
import { connectGateway } from "@cfs/client";
import type { ConnectedVfs, GatewayCard } from "@cfs/client";
import { CfsError, formatServers, systemClock, systemRandom } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { S3Store } from "@cfs/object-store";
import type { ServerAddress } from "@cfs/rpc";
import { lockDrive, RingIo } from "@cfs/storage/device";
import { tracedVfs } from "@cfs/vfs";
import type { Backend } from "../backend.ts";
import { ClusterBackend } from "../cluster/cluster-backend.ts";
import { FileChunks } from "../local/file-chunks.ts";
import { LocalBackend } from "../local/local-backend.ts";
import { MemoryChunks } from "../local/memory-chunks.ts";
import { S3Chunks } from "../s3/s3-chunks.ts";
import { Volumes } from "../volumes.ts";
import { prepareDirectory, readSettings, writeSettings } from "./volume-directory.ts";
import type { DirectoryChoice } from "./volume-directory.ts";

export interface ClusterChoice {
  readonly server: ServerAddress;
  readonly home: string;
  /** What `cfs admin client list` shows. */
  readonly name: string;
  /** Has the session while it is open, for metrics. */
  readonly sessions?: Set<ConnectedVfs>;
  readonly gateway?: GatewayCard;
}

export type StoreChoice = ClusterChoice | DirectoryChoice | { readonly memoryBytes: number };

export const withoutServer = "start the server, or name it with --server; without a cluster, use --dir DIRECTORY";

/** All volumes share one session, so a flush of one waits for the backlog of the others. */
const settings = { atime: "noatime", writeCountMax: 512 } as const;

async function openCluster(stack: AsyncDisposableStack, logger: Logger, choice: ClusterChoice): Promise<Backend> {
  const connected = await connectGateway(logger, { ...choice, settings }).catch((reason: unknown) => {
    const { code, text, details } = CfsError.from(reason);
    throw code === "UNREACHABLE" ? new CfsError(code, text, { cause: reason, details: { next: withoutServer, ...details } }) : reason;
  });
  choice.sessions?.add(connected);
  stack.defer(() => connected.close().finally(() => choice.sessions?.delete(connected)));
  // Each disk has repaired or reported its own losses. They must not keep the session open.
  stack.defer(async () => void (await Promise.allSettled([connected.vfs.syncAll()])));
  if (!connected.mayBeRoot) {
    throw new CfsError("ACCESS_DENIED", "the certificate of this machine lacks the grant root, which volumes need", {
      details: { next: "pass a new token with --token; make it with: cfs admin token create --client --grant root" },
    });
  }
  const { vfs, remote } = connected;
  // Each `cfs volume list` takes the claims of a silent gateway. That is no error: it renews them.
  delete remote.listener?.onLockTaken;
  const parts = {
    vfs: tracedVfs(vfs),
    logger,
    checkLeases: () => remote.checkLeases(),
    random: systemRandom(),
  };
  return ClusterBackend.open(parts, `the cluster at ${formatServers(choice.server)}`);
}

async function openDirectory(stack: AsyncDisposableStack, logger: Logger, choice: DirectoryChoice): Promise<Backend> {
  const { directory, mayTakeOver } = choice;
  prepareDirectory(choice);
  stack.adopt(lockDirectory(directory), (lock) => lock.release());
  const io = stack.adopt(await RingIo.open({ poolBytes: 16 << 20, waitingMax: 1 << 20 }), (ring) => ring.shutDown());
  const parts = { io, logger, clock: systemClock(), random: systemRandom() };
  const known = readSettings(choice);
  const { bucket } = known ?? choice;
  const store = bucket === null ? null : stack.adopt(await S3Store.open(bucket), (opened) => opened.close());
  // A new directory must not remember a bucket that was misspelled.
  if (known === null) await store?.get("probe");
  const { owner } = known ?? (await writeSettings(io, choice));
  if (store === null) return new LocalBackend(await FileChunks.open(parts, directory), parts.random);
  return new LocalBackend(await S3Chunks.open({ ...parts, store }, { directory, owner, mayTakeOver }), parts.random);
}

/** AGAIN: another process has the directory. */
function lockDirectory(directory: string): { release(): void } {
  try {
    return lockDrive(directory);
  } catch (reason) {
    if (CfsError.from(reason).code !== "BUSY") throw reason;
    throw new CfsError("AGAIN", `another cfs process uses ${directory}`, { details: { next: `find it: fuser -v ${directory}/lock` } });
  }
}

/** `stack` closes all that this opens. */
export async function openVolumes(stack: AsyncDisposableStack, logger: Logger, choice: StoreChoice): Promise<Volumes> {
  const random = systemRandom();
  // The timers of a Clock do not keep the process alive.
  stack.use(setInterval(() => undefined, 3_600_000));
  const backend =
    "memoryBytes" in choice
      ? new LocalBackend(new MemoryChunks(choice.memoryBytes), random)
      : await ("server" in choice ? openCluster(stack, logger, choice) : openDirectory(stack, logger, choice));
  stack.defer(() => backend.close());
  return new Volumes({ backend, logger, random, clock: systemClock() });
}

/**
 * Opens each named store once, and gives every share its tree.
 *
 * The key that signs the handles of a tree is an extended attribute of its root. So all gateways of
 * a cluster have the same key, and the handles of a tree in memory end with it.
 */
import { createHmac, randomBytes } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { connectVfs, troublesOf } from "@cfs/client";
import type { ConnectedVfs, SessionTroubles } from "@cfs/client";
import { CfsError, formatAddress, formatServers, gatewayFolders, rootInode, unless } from "@cfs/core";
import type { Clock, Logger, Name } from "@cfs/core";
import type { ServerAddress } from "@cfs/rpc";
import { CachedVfs, SnapshotFiles, tracedVfs } from "@cfs/vfs";
import type { Remote, RemoteListener, Vfs } from "@cfs/vfs";
import { DirectoryTree } from "../directory/directory-tree.ts";
import { DiskThread } from "../directory/disk-thread.ts";
import { ThreadedTree } from "../directory/threaded-tree.ts";
import type { MeetingPlace } from "./meeting-place.ts";
import type { BufferPool } from "../rpc/buffer-pool.ts";
import { BrowsingTree } from "../shares/browsing-tree.ts";
import { superuser } from "../shares/file-tree.ts";
import type { FileId, FileTree } from "../shares/file-tree.ts";
import { VfsTree } from "../shares/vfs-tree.ts";
import { ClusterFiles } from "../store/cluster-files.ts";
import { ClusterStore } from "../store/cluster-store.ts";
import { LocalStore } from "../store/local-store.ts";
import { loadStoreModule, ModuleStore } from "../store/module-store.ts";
import type { NamedStore } from "../store/named-store.ts";
import { PackReader } from "../store/pack-reader.ts";
import { StoreRemote } from "../store/store-remote.ts";
import { StoredNamespace } from "../store/stored-namespace.ts";
import type { GatewayConfig, ShareConfig, StoreConfig, StoredSource } from "./gateway-config.ts";
import { keyAt, keyBytes } from "./gateway-state.ts";

export interface RegistryParts {
  readonly clock: Clock;
  readonly machineClock: Clock;
  readonly logger: Logger;
  readonly pool: BufferPool;
  /** Has the certificates of this machine. */
  readonly home: string;
  /** Closes all that the registry opens. */
  readonly owner: AsyncDisposableStack;
  readonly onFailure: (reason: unknown) => void;
}

export interface OpenedTree {
  readonly tree: FileTree;
  readonly root: FileId;
  readonly handleKey: Uint8Array;
  /** False if a cluster does not let this machine act as root. */
  readonly mayBeRoot: boolean;
}

const keyName = "trusted.cfs.nfs-key";
const onlyCreate = 1;
/** A store is in the same process, so a miss is cheap. Memory that is used again stays warm. */
const storeSettings = { cache: { inlineBytes: 4 << 20 } };

export class StoreRegistry {
  readonly #parts: RegistryParts;
  readonly #config: GatewayConfig;
  readonly #stores = new Map<string, NamedStore>();
  readonly #clusters = new Map<string, ConnectedVfs>();
  readonly #trees = new Map<string, OpenedTree>();
  readonly #threads = new Map<string, DiskThread>();
  readonly #vfsList: CachedVfs[] = [];

  constructor(parts: RegistryParts, config: GatewayConfig) {
    this.#parts = parts;
    this.#config = config;
  }

  get sessions(): readonly ConnectedVfs[] {
    return [...this.#clusters.values()];
  }

  get troubles(): SessionTroubles {
    return troublesOf(this.sessions);
  }

  /** What clients have written to stores, and is not durable yet. */
  get undurableBytes(): number {
    return this.#vfsList.reduce((sum, vfs) => sum + vfs.holdings.undurableBytes, 0);
  }

  async open({ source }: ShareConfig): Promise<OpenedTree> {
    if ("directory" in source) return once(this.#trees, source.directory, () => this.#openDirectory(source.directory));
    const store = this.#config.stores.get(source.metadata);
    if (store?.type !== "cluster" || source.content !== source.metadata)
      return once(this.#trees, source.metadata + source.path, () => this.#openStored(source));
    const opened = await once(this.#trees, source.metadata, () => this.#openCluster(source.metadata, store.server));
    return { ...opened, root: await directoryAt(opened.tree, source.path) };
  }

  async #openDirectory(path: string): Promise<OpenedTree> {
    const { owner, pool } = this.#parts;
    // A thread makes each call slower, so a disk gets one only if it could stop other storage.
    const isAlone = new Set(this.#config.shares.map(({ source }) => storageOf(source))).size === 1;
    const thread = isAlone
      ? null
      : await once(this.#threads, storageOf({ directory: path }), async () => owner.use(new DiskThread(this.#parts)));
    const tree = thread === null ? new DirectoryTree(this.#parts, path) : await ThreadedTree.open(thread, pool, path);
    owner.defer(() => tree.close());
    return { tree, root: tree.root, handleKey: await keyAt(join(this.#config.stateDirectory, "key")), mayBeRoot: true };
  }

  #store(name: string): Promise<NamedStore> {
    return once(this.#stores, name, async () => this.#parts.owner.use(await this.#openStore(name)));
  }

  async #openStore(name: string): Promise<NamedStore> {
    const config = this.#config.stores.get(name) as StoreConfig;
    if (config.type === "module") return ModuleStore.open(this.#parts, config, await loadStoreModule(config.path));
    return config.type === "cluster" ? this.#openClusterStore(name, config.server) : LocalStore.open(this.#parts, config);
  }

  async #openClusterStore(name: string, server: ServerAddress): Promise<ClusterStore> {
    const files = await this.#filesOf(name, server, gatewayFolders.nfsStores, `"${name}" together with another store`);
    return ClusterStore.open(this.#parts, files);
  }

  /** Where the gateways of a cluster find each other. */
  async meetingPlace(name: string): Promise<MeetingPlace> {
    const { server } = this.#config.stores.get(name) as StoreConfig & { type: "cluster" };
    const files = await this.#filesOf(name, server, gatewayFolders.nfsGateways, "--pnfs and --service");
    const { remote } = await this.#connect(name, server);
    if (remote.top !== undefined) {
      const next = "use a token without a tenant, and name the directory with --path";
      throw new CfsError("NOT_PERMITTED", "the gateway of a tenant cannot use --pnfs and --service", { details: { next } });
    }
    const ownKey = join(this.#config.stateDirectory, `key-${remote.clusterId}`);
    if (existsSync(ownKey)) {
      const next = `delete ${ownKey}, and mount again on all clients`;
      throw new CfsError("INVALID", "the file handles of this gateway do not work on other gateways", { details: { next } });
    }
    return { files, remote, folder: await files.top() };
  }

  async #filesOf(name: string, server: ServerAddress, topName: string, purpose: string): Promise<ClusterFiles> {
    const { vfs, remote, mayBeRoot } = await this.#connect(name, server);
    if (!mayBeRoot) {
      const next = "get a token with the grant: cfs admin token create --client --grant root";
      throw new CfsError("NOT_PERMITTED", `only root may use ${purpose}`, { details: { next } });
    }
    const files = new ClusterFiles(vfs, formatServers(server), () => remote.checkLeases(), topName);
    hearLosses(remote, {
      onRejected: () => undefined,
      onLockTaken: () => void files.lockLossCount++,
      onSessionLost: () => files.onSessionLost(),
    });
    return files;
  }

  #connect(store: string, server: ServerAddress): Promise<ConnectedVfs> {
    const { home, owner } = this.#parts;
    const name = `nfs gateway on port ${this.#config.port} (${this.#config.stateDirectory})`;
    return once(this.#clusters, store, async () => {
      const { host, port, shares } = this.#config;
      const own = shares.filter(({ source }) => "metadata" in source && [source.metadata, source.content].includes(store));
      const gateway = {
        kind: "nfs",
        address: formatAddress({ host: host ?? "::", port }),
        serves: own.map((share) => share.name),
      } as const;
      const options = { server, home, name, gateway, gathersSyncs: true, readCacheBytes: 32 << 20, cache: this.#config.cache };
      const connected = owner.adopt(await connectVfs(this.#parts, options), (opened) => opened.close());
      this.#syncAtStop(connected.vfs);
      return connected;
    });
  }

  /** Stays over restarts, so that a start finds what a crash has left. */
  async #temporaryNameOf({ metadata, path }: StoredSource): Promise<string> {
    const { stateDirectory, port } = this.#config;
    const signer = createHmac("sha256", await keyAt(join(stateDirectory, "key")));
    return `temporary-${signer.update(`${hostname()} ${port} ${metadata}${path}`).digest("hex").slice(0, 32)}`;
  }

  async #openStored(source: StoredSource): Promise<OpenedTree> {
    const { clock, logger, owner, pool, onFailure } = this.#parts;
    const [metadata, content] = [await this.#store(source.metadata), await this.#store(source.content)];
    const isInMemory = [source.metadata, source.content].some((name) => this.#config.stores.get(name)?.type === "memory");
    const temporaryName = isInMemory ? await this.#temporaryNameOf(source) : null;
    // A wrong content store in the configuration must not discard a durable tree of this path.
    const kv = await metadata.metadataOf(temporaryName ?? source.path);
    const logPlace = isInMemory ? null : await metadata.logPlaceOf(source.path);
    const namespace = await StoredNamespace.open({
      kv,
      folders: content.folders,
      store: content.packs,
      clock,
      logger,
      logPlace,
      temporaryName,
    });
    const reader = new PackReader({ state: namespace.state, packs: namespace.packs, pool, gapBytesMax: content.packs.gapBytesMax });
    const mayLogData = this.#config.stores.get(source.content)?.type === "disk";
    metadata.users.push(() => metadataBytesOf(namespace));
    content.users.push(() => namespace.state.usage().journalLiveBytes);
    const freeBytes = (): number => (metadata.freeBytes() > 0 ? content.freeBytes() : 0);
    const remote = owner.adopt(
      new StoreRemote({ namespace, reader, mayLogData, isInMemory, clock, logger, freeBytes, onFailure }),
      (opened) => opened.close(),
    );
    const vfs = owner.use(new CachedVfs({ remote, reader: remote.reader, clock, logger }, storeSettings));
    this.#syncAtStop(vfs);
    remote.listener?.onProgress({ durableSeq: 0, availableBytes: freeBytes() });
    const tree = this.#treeOf(vfs, remote, { isFull: () => metadata.isFull });
    const key = await storedKey(vfs);
    if (key === null) {
      if (!isInMemory)
        logger.info("the store has no tree with this path yet, and begins an empty one", { store: source.metadata, path: source.path });
      // By default everybody may begin to write, as in /tmp.
      await vfs.setAttributes(rootInode, source.top ?? { mode: 0o1777 }, superuser);
    }
    return { tree, root: tree.root, handleKey: key ?? (await newKey(vfs)), mayBeRoot: true };
  }

  async #openCluster(store: string, server: ServerAddress): Promise<OpenedTree> {
    const { clock, logger } = this.#parts;
    const { vfs, remote, mayBeRoot, snapshotOptions } = await this.#connect(store, server);
    const liveTree = this.#treeOf(vfs, remote, { beforeUse: () => remote.checkLeases(), clones: remote.placement });
    const tree = new BrowsingTree(liveTree, new SnapshotFiles(remote, clock, vfs, snapshotOptions));
    const ownKey = join(this.#config.stateDirectory, `key-${remote.clusterId}`);
    let handleKey = existsSync(ownKey) ? null : ((await storedKey(vfs)) ?? (mayBeRoot ? await newKey(vfs) : null));
    if (handleKey === null) {
      const next = `start one gateway on a machine with the grant root, delete ${ownKey}, and mount again`;
      logger.warn("the file handles of this gateway do not work on other gateways of the cluster", { next });
      handleKey = await keyAt(ownKey);
    }
    return { tree, root: tree.root, handleKey, mayBeRoot };
  }

  #treeOf(vfs: CachedVfs, remote: Remote, hooks: ConstructorParameters<typeof VfsTree>[1]): VfsTree {
    const tree = new VfsTree(tracedVfs(vfs), hooks);
    this.#vfsList.push(vfs);
    hearLosses(remote, tree);
    return tree;
  }

  /**
   * The write verifier has reported an earlier loss to the clients, so it must not fail the stop.
   */
  #syncAtStop(vfs: Vfs): void {
    const { owner, logger } = this.#parts;
    owner.defer(async () => {
      try {
        await vfs.syncAll();
      } catch (reason) {
        logger.debug("uncommitted changes were lost", { reason: String(reason) });
      }
    });
  }
}

/** `first` hears of every loss before the vfs fails the calls that wait. */
function hearLosses(remote: Remote, first: Required<Pick<RemoteListener, "onRejected" | "onLockTaken" | "onSessionLost">>): void {
  const listener = remote.listener as RemoteListener;
  remote.listener = {
    ...listener,
    onRejected(rejection) {
      first.onRejected(rejection);
      listener.onRejected(rejection);
    },
    onLockTaken(file, wasHeld) {
      first.onLockTaken(file, wasHeld);
      listener.onLockTaken?.(file, wasHeld);
    },
    onSessionLost(message) {
      first.onSessionLost(message);
      listener.onSessionLost(message);
    },
  };
}

/** Is the same for shares that fail together. */
export function storageOf(source: ShareConfig["source"]): string {
  return "directory" in source ? `device ${statSync(source.directory).dev}` : `store ${source.metadata}`;
}

async function once<T>(known: Map<string, T>, key: string, open: () => Promise<T>): Promise<T> {
  const value = known.get(key) ?? (await open());
  known.set(key, value);
  return value;
}

/** An estimate for the records, and the data of small files. */
function metadataBytesOf({ state }: StoredNamespace): number {
  const { inodes, allocatedBytes, journalLiveBytes } = state.usage();
  return 1024 * inodes + Math.max(0, allocatedBytes - journalLiveBytes);
}

async function storedKey(vfs: CachedVfs): Promise<Uint8Array | null> {
  return (await vfs.listXattr(vfs.root, superuser)).includes(keyName) ? vfs.getXattr(vfs.root, keyName) : null;
}

async function newKey(vfs: CachedVfs): Promise<Uint8Array> {
  // Another gateway may have been first.
  await unless(["EXISTS"], () => vfs.setXattr(vfs.root, keyName, randomBytes(keyBytes), onlyCreate, false, superuser));
  await vfs.syncAll();
  return vfs.getXattr(vfs.root, keyName);
}

async function directoryAt(tree: FileTree, path: string): Promise<FileId> {
  let id = tree.root;
  try {
    for (const name of Buffer.from(path).toString("latin1").split("/").filter(Boolean))
      ({ id } = await tree.lookup(id, name as Name, superuser));
    if ((await tree.status(id)).kind === "directory") return id;
  } catch (reason) {
    if (CfsError.from(reason).code !== "NOT_FOUND") throw reason;
  }
  throw new CfsError("NOT_FOUND", `the cluster has no directory ${path}`, { details: { next: "make it in a mount of the cluster first" } });
}

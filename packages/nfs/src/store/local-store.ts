/**
 * A named store that needs no cluster: memory, a directory in the format of cfs, or S3.
 *
 * On a disk, "cfs-metadata" is one RocksDB for all trees, and "cfs-content" has their packs.
 * "cfs-logs" has the intent log of each tree.
 */
import { hash } from "node:crypto";
import { existsSync, readdirSync, statfsSync } from "node:fs";
import { join } from "node:path";
import { CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { KeySpace, MemoryKv } from "@cfs/namespace";
import type { OrderedKv, SnapshotKv } from "@cfs/namespace";
import { DirectoryStore, MemoryStore, S3Store } from "@cfs/object-store";
import type { ObjectStore } from "@cfs/object-store";
import type { Io } from "@cfs/storage";
import type { StoreConfig } from "../gateway/gateway-config.ts";
import { makePrivateDirectory } from "../gateway/gateway-state.ts";
import type { LogPlace } from "./intent-log.ts";
import type { NamedStore } from "./named-store.ts";
import { PackFiles } from "./pack-files.ts";
import { foldersIn, packsIn, packsInMemory } from "./pack-store.ts";
import type { PackFolders, PackStore } from "./pack-store.ts";
import { packBytes } from "./packs.ts";

type LocalConfig = Exclude<StoreConfig, { type: "cluster" | "module" }>;

interface LocalStoreParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

const contentName = "cfs-content";
const metadataName = "cfs-metadata";
const logsName = "cfs-logs";
const logBytes = 16 << 20;
/** The metadata holds small files too. With less, RocksDB would compact all the time. */
const writeBufferBytes = 16 << 20;
/** Deleting needs space too, for the metadata and for packs that shrink. */
const reserveBytes = 64 << 20;

/** A user who names a directory with files expects to see them. A store would not show them. */
export function checkStoreDirectory(path: string): void {
  const names = existsSync(path) ? readdirSync(path).filter((name) => name !== "lost+found") : [];
  if (names.length === 0 || names.includes(contentName) || names.includes(metadataName)) return;
  throw new CfsError("NOT_EMPTY", `${path} contains other files, and a store would not show them to clients`, {
    details: { next: `to share these files, give the share the key "directory: ${path}"; for a store, name an empty directory` },
  });
}

export class LocalStore implements NamedStore {
  readonly folders: PackFolders;
  readonly packs: PackStore;
  readonly users: (() => number)[] = [];
  readonly #parts: LocalStoreParts;
  readonly #config: LocalConfig;
  readonly #objects: ObjectStore;
  readonly #rings: Io[] = [];
  #lastFreeBytes = 0;
  #kv: SnapshotKv | null = null;

  private constructor(parts: LocalStoreParts, config: LocalConfig, objects: ObjectStore) {
    this.#parts = parts;
    this.#config = config;
    this.#objects = objects;
    this.folders = foldersIn(objects);
    if (objects instanceof DirectoryStore) this.packs = new PackFiles(objects);
    else this.packs = config.type === "s3" ? packsIn(objects, packBytes) : packsInMemory();
  }

  static async open(parts: LocalStoreParts, config: LocalConfig): Promise<LocalStore> {
    if (config.type !== "disk") return new LocalStore(parts, config, config.type === "s3" ? await S3Store.open(config) : new MemoryStore());
    await makePrivateDirectory(join(config.path, contentName));
    return new LocalStore(parts, config, new DirectoryStore(join(config.path, contentName)));
  }

  async metadataOf(tree: string): Promise<OrderedKv> {
    if (this.#config.type !== "disk") return new MemoryKv();
    const { clock, logger } = this.#parts;
    const directory = join(this.#config.path, metadataName);
    await makePrivateDirectory(directory);
    const { MirroredKv } = await import("@cfs/storage");
    // With one directory, the call that meets a failure reports it.
    const listener = { onMemberFailed: () => undefined, onResync: () => undefined };
    this.#kv ??= await MirroredKv.open({ clock, log: logger }, [directory], listener, { storeId: "nfs", writeBufferBytes });
    return new KeySpace(this.#kv, `${Buffer.from(tree).toString("latin1")}\0`);
  }

  async logPlaceOf(tree: string): Promise<LogPlace | null> {
    if (this.#config.type !== "disk") return null;
    const directory = join(this.#config.path, logsName);
    await makePrivateDirectory(directory);
    const { RingIo } = await import("@cfs/storage");
    const io = await RingIo.open({ slots: 2, poolBytes: 4 << 20, threadCount: 1 });
    this.#rings.push(io);
    return { io, path: join(directory, hash("sha256", tree).slice(0, 32)), sizeBytes: logBytes };
  }

  freeBytes(): number {
    const config = this.#config;
    if (config.type === "s3") return 2 ** 50;
    if (config.type === "memory")
      return Math.max(
        0,
        this.users.reduce((left, usedBytes) => left - usedBytes(), config.sizeBytes),
      );
    const { bavail, bsize } = statfsSync(config.path);
    return (this.#lastFreeBytes = Math.max(0, bavail * bsize - reserveBytes));
  }

  /** Each checkpoint asks the disk, and the reserve covers what comes in between. */
  get isFull(): boolean {
    return this.#lastFreeBytes < reserveBytes && this.freeBytes() === 0;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const io of this.#rings) await io.shutDown();
    if (this.packs instanceof PackFiles) await this.packs.close();
    await this.#kv?.close();
    this.#objects.close();
  }
}

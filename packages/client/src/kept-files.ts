/**
 * The files in which mounts of this machine keep what is on its way to a server: a mount whose
 * process was killed loses nothing that programs had been answered. The next client of the same
 * file system brings it there first (left-changes.ts).
 *
 * The files lie in a memory file system, in a directory that only this user may enter; they do not
 * survive the machine.
 */
import { randomBytes } from "node:crypto";
import {
  appendFileSync,
  closeSync,
  existsSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statfsSync,
  truncateSync,
} from "node:fs";
import { dirname } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { SharedMemory } from "@cfs/native";
import { KeptChanges, keptMemoryBytes } from "@cfs/session/client";

const memoryFileSystems: ReadonlySet<number> = new Set([0x0102_1994, 0x8584_58f6]);
/**
 * The first release removes a file with its suffix that it cannot read, so this one has another.
 */
const suffix = ".kept";
const firstSuffix = ".changes";
/** Releases up to 0.5.0 would remove such a file too, because no server knows its session. */
const refusedSuffix = ".refused";
const turnAttemptsMax = 200;
const turnRetryMs = 10;
const lookEveryMs = 1_000;
const freeBytesMin = 4 << 20;

/** Throws where files of this user would not be safe, or not in memory. */
function openDirectory(): string {
  const uid = process.getuid?.() ?? 0;
  const directory = `/dev/shm/cfs-${uid}`;
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const info = lstatSync(directory);
  if (!info.isDirectory() || info.uid !== uid || (info.mode & 0o077) !== 0) {
    throw new CfsError("NOT_PERMITTED", `${directory} is no directory that only this user may enter; remove it`);
  }
  if (!memoryFileSystems.has(statfsSync(directory).type)) throw new CfsError("NOT_SUPPORTED", `${directory} is not in memory`);
  return directory;
}

export interface Keeping {
  readonly kept: KeptChanges;
  /** The next mount would find all changes so far. This notices a removed file within a second. */
  areKept(): boolean;
  /** Everything is on the server. */
  end(): void;
}

let newest: { readonly kept: WeakRef<KeptChanges>; readonly path: string } | null = null;

/**
 * For a process with one session: would the next client find all that it has answered so far?
 * systemd removes the files of a user from /dev/shm at the logout.
 */
export function areChangesKept(): boolean {
  return newest?.kept.deref()?.isComplete === true && existsSync(newest.path);
}

/**
 * Null, with a word in the log, where this machine has no such memory. A mount then answers a
 * change only when the servers have it.
 */
export function keepChanges(logger: Logger): Keeping | null {
  try {
    const path = newPath();
    const shared = SharedMemory.create(`${path}.new`, keptMemoryBytes);
    const keeping = keepChangesIn(shared, path);
    const end = (): void => {
      keeping.end();
      // A program goes on after its connection, and the map stays until it is collected.
      shared.release(0, keptMemoryBytes);
    };
    newest = { kept: new WeakRef(keeping.kept), path };
    return { ...keeping, end };
  } catch (reason) {
    newest = null;
    logger.warn("changes on their way do not outlive this process", { reason: CfsError.from(reason).message });
    return null;
  }
}

function newPath(ending: string = suffix): string {
  return `${openDirectory()}/${randomBytes(12).toString("hex")}${ending}`;
}

/**
 * For a supervisor. Its descriptor keeps the file locked while no worker runs, or another mount
 * would end the session. Null where this machine has no such memory.
 */
export function openChangesFile(): ({ readonly path: string; readonly fd: number } & Disposable) | null {
  try {
    const path = newPath();
    const { bavail, bsize, blocks } = statfsSync(dirname(path));
    if (blocks > 0 && bavail * bsize < freeBytesMin) return null;
    const fd = openSync(`${path}.new`, "wx+", 0o600);
    truncateSync(`${path}.new`, keptMemoryBytes);
    const dispose = (): void => {
      closeSync(fd);
      rmSync(`${path}.new`, { force: true });
    };
    return { path, fd, [Symbol.dispose]: dispose };
  } catch (reason) {
    if (reason instanceof Error) return null;
    throw reason;
  }
}

/** A look for each change would slow small ones down. */
function watchFile(path: string | null): () => boolean {
  let [exists, nextLookMs] = [false, 0];
  return () => {
    const nowMs = performance.now();
    if (path !== null && nowMs >= nextLookMs) [exists, nextLookMs] = [existsSync(path), nowMs + lookEveryMs];
    return exists;
  };
}

/** Goes on with what the memory holds. `path`: of its file, if that has one. */
export function keepChangesIn(shared: SharedMemory, path: string | null): Keeping {
  const end = (): void => (path === null ? undefined : rmSync(path, { force: true }));
  // Other mounts remove a file that nobody has locked, so it gets its name only with its lock.
  const isNew = path !== null && existsSync(`${path}.new`);
  if (isNew) renameSync(`${path}.new`, path);
  const fresh = KeptChanges.over(shared);
  if (fresh !== null) {
    const [kept, exists] = [KeptChanges.resume(shared) ?? fresh, watchFile(path)];
    return { kept, areKept: () => kept.isComplete && exists(), end };
  }
  if (isNew) end();
  throw new CfsError("NO_SPACE", "/dev/shm is full");
}

export interface RefusedFile {
  readonly path: string;
  /** It is locked. */
  readonly shared: SharedMemory;
  remove(): void;
}

/** For refused-changes.ts. Null where this machine has no such memory. */
export function createRefusedFile(): RefusedFile | null {
  try {
    const path = newPath(refusedSuffix);
    const shared = SharedMemory.create(`${path}.new`, keptMemoryBytes);
    renameSync(`${path}.new`, path);
    const remove = (): void => {
      rmSync(path, { force: true });
      shared.release(0, keptMemoryBytes);
    };
    return { path, shared, remove };
  } catch (reason) {
    if (reason instanceof Error) return null;
    throw reason;
  }
}

/**
 * Starting mounts look at the files in turn. A look locks a file, so the mount that has to replay
 * it would take it for the file of a running mount. Returns null if another mount takes too long.
 */
export async function takeTurn(): Promise<SharedMemory | null> {
  const path = `${openDirectory()}/turn`;
  appendFileSync(path, "");
  truncateSync(path, 4096);
  for (let attempt = 0; attempt < turnAttemptsMax; attempt++) {
    const turn = takeOver(path);
    if (turn !== null) return turn;
    await delay(turnRetryMs);
  }
  return null;
}

/** With those of clients that run. */
export function leftFiles(): readonly string[] {
  try {
    const directory = openDirectory();
    const names = readdirSync(directory).filter((name) => [suffix, firstSuffix, refusedSuffix].some((one) => name.endsWith(one)));
    return names.map((name) => `${directory}/${name}`);
  } catch (reason) {
    // Then nothing was kept either: `keepChanges` says why.
    if (reason instanceof Error) return [];
    throw reason;
  }
}

/** Null when another mount works with it, or has just removed it. */
export function takeOver(path: string): SharedMemory | null {
  try {
    return SharedMemory.takeOver(path);
  } catch (reason) {
    const { code } = CfsError.from(reason);
    // INVALID: its process was killed before it was of any size.
    if (code === "INVALID") rmSync(path, { force: true });
    if (code === "INVALID" || code === "NOT_FOUND") return null;
    throw reason;
  }
}

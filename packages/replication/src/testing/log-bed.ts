/** What tests of the group log share: logs on a memory drive with small files, updates in short form, and a view of the log to compare. */
import { silentLogger } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { crc32c } from "@cfs/native";
import type { GroupUpdate } from "../group-log.ts";
import { noUpdate } from "../group-log.ts";

import type { Io, JournalDrive } from "@cfs/storage";
import { seededRandom } from "@cfs/storage";
import { FileGroupLog } from "../group-log/group-log.ts";
import type { GroupLogOptions } from "../group-log/group-log-options.ts";

export const drives: readonly JournalDrive[] = ["/d0", "/d1", "/d2"].map((path, at) => ({ driveId: String(at).repeat(32), path }));

/** One drive: nothing helps but what the files say themselves. */
export const small: GroupLogOptions = {
  drives: drives.slice(0, 1),
  clusterId: "c0".repeat(16),
  nodeId: "0d".repeat(16),
  fileBytes: 64 << 10,
  chunkBytes: 16 << 10,
  cacheBytes: 32 << 10,
};

/** Lets everything happen that can happen without time passing: a log that failed leaves work on its drive behind. */
export async function settle(): Promise<void> {
  for (let round = 0; round < 50; round++) await new Promise((resolve) => setImmediate(resolve));
}

let seed = 1;

export async function openLog(
  io: Io,
  options: Partial<GroupLogOptions> = {},
  clock: Clock = new ManualClock({ startMs: 0 }),
): Promise<FileGroupLog> {
  const all = { ...small, ...options };
  for (const { path } of all.drives) await io.makeDirectory(path);
  await io.syncDirectory("/");
  const parts = { io, crc32c, clock, random: seededRandom(seed++), logger: silentLogger };
  return FileGroupLog.open(parts, all);
}

/** Path on the first drive of the file that is written. */
export function newestPath(log: FileGroupLog): string {
  return `/d0/journal/${String(log.files().at(-1)?.fileId).padStart(10, "0")}.log`;
}

const simple = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

export function created(group: number): GroupUpdate {
  return { ...noUpdate, group, snapshot: { how: "installed", meta: { index: 0, term: 0, configuration: simple } } };
}

export function snapshotOf(how: "compacted" | "installed", index: number, term: number): NonNullable<GroupUpdate["snapshot"]> {
  return { how, meta: { index, term, configuration: simple } };
}

/** Bytes that tell group, index and term. */
export function bytesOf(group: number, index: number, term: number, sizeBytes: number): Uint8Array {
  const bytes = Buffer.alloc(sizeBytes, (index * 31 + term * 7 + group) % 251);
  bytes.write(`${group}/${index}/${term};`.slice(0, sizeBytes), "latin1");
  return bytes;
}

export interface EntryShape {
  readonly dataBytes?: number;
  /** Null: none. */
  readonly payloadBytes?: number | null;
}

/** `count` entries of a term from `first` on, with the hard state to go with them. */
export function appended(group: number, term: number, first: number, count: number, shape: EntryShape = {}): GroupUpdate {
  const indexes = Array.from({ length: count }, (_, at) => first + at);
  const { dataBytes = 20, payloadBytes = null } = shape;
  return {
    ...noUpdate,
    group,
    hardState: { term, vote: 1, commit: first - 1 },
    entries: indexes.map((index) => ({ index, term, kind: 1, data: bytesOf(group, index, term, dataBytes) })),
    payloads: payloadBytes === null ? [] : indexes.map((index) => ({ index, term, bytes: bytesOf(group, index, term, payloadBytes) })),
  };
}

export interface GroupView {
  readonly hardState: { readonly term: number; readonly vote: number; readonly commit: number };
  readonly snapshot: string;
  readonly entries: readonly string[];
  readonly payloads: readonly string[];
}

/** Everything that a log shows, in comparable form; payloads by what they say they are. */
export function viewOf(log: FileGroupLog): Map<number, GroupView> {
  const view = new Map<number, GroupView>();
  for (const [group, entries] of [...log.groups].toSorted(([a], [b]) => a - b)) {
    const list: string[] = [];
    for (let index = entries.firstIndex; index <= entries.lastIndex; index++) {
      const entry = entries.at(index);
      list.push(`${index}/${entry?.term}/${entry?.kind}/${Buffer.from(entry?.data ?? []).toString("latin1")}`);
    }
    const { snapshot, hardState } = entries;
    view.set(group, {
      hardState,
      snapshot: `${snapshot.index}/${snapshot.term}/${snapshot.configuration.voters.join(",")}`,
      entries: list,
      payloads: [...entries.payloads].map(([index, { term, sizeBytes }]) => `${index}/${term}/${sizeBytes}`).toSorted(),
    });
  }
  return view;
}

/** The bytes of a file as they are on the drive, and a way to change them behind the log's back. */
export async function surgery(io: Io, path: string, change: (bytes: Buffer) => void): Promise<void> {
  const file = await io.open(path, { direct: false, dataSync: true, create: false, exclusive: false, readOnly: false });
  const bytes = Buffer.alloc(file.sizeBytes);
  await io.read(file, bytes, 0);
  change(bytes);
  await io.write(file, [bytes], 0);
  await io.close(file);
}

/** All drives of a salvage as one file system: the newest replica of each shard, and its data. */
import { readdir, readFile, stat } from "node:fs/promises";
import { CfsError, mustBeOutsideCfs, systemClock, systemRandom } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { directoryError } from "@cfs/drives";
import { shardOf, soundSegment } from "@cfs/namespace";
import type { Command, KvState, Piece } from "@cfs/namespace";
import type { LogPosition } from "@cfs/replication";
import { DriveKeys, readIdentity, RingIo } from "@cfs/storage";
import type { KeySource } from "@cfs/storage";
import { DriveRemains, SegmentRemains } from "@cfs/storage/remains";
import type { FoundBytes } from "@cfs/storage/remains";
import { newestFirst } from "../remains/node-remains.ts";
import type { NodeRemains, RemainingReplica } from "../remains/node-remains.ts";
import { endTransactions } from "../remains/open-transactions.ts";
import { unlessDamaged } from "../remains/past-damage.ts";
import { markName, replacedName } from "../repair-mark.ts";

/** To take the lock would need a drive that can be written. Source: proc_locks(5), makedev(3). */
async function mustBeIdle(path: string): Promise<void> {
  const lock = await stat(`${path}/lock`, { bigint: true }).catch(() => null);
  if (lock === null) return;
  const device = [(lock.dev >> 8n) & 0xfffn, (lock.dev & 0xffn) | ((lock.dev >> 12n) & 0xf_ff00n)].map((part) =>
    part.toString(16).padStart(2, "0"),
  );
  if (!(await readFile("/proc/locks", "utf8").catch(() => "")).includes(` ${device.join(":")}:${lock.ino} `)) return;
  throw new CfsError("BUSY", `${path} is in use by another cfs process`, {
    details: { next: "stop the server first, for example: systemctl stop 'cfs-server*'" },
  });
}

export async function findDrives(
  data: readonly string[],
  driveKey: KeySource | undefined,
  isBeforeRepair: boolean,
): Promise<DriveRemains[]> {
  mustBeOutsideCfs(data);
  await using io = await RingIo.open({ engine: "threads", threadCount: 1, poolBytes: 4 << 20 });
  const keys = await DriveKeys.open({ io, clock: systemClock(), random: systemRandom() }, driveKey ?? null);
  const drives: DriveRemains[] = [];
  for (const path of data) {
    const details = { next: "name the directories that the server had as --data, as a user who may read them" };
    const names = await readdir(path).catch((reason: unknown) => {
      const { code, text } = directoryError(path, reason);
      throw new CfsError(code, text, { details });
    });
    if (!["identity.json", "journal", "segments", "state"].some((name) => names.includes(name)))
      throw new CfsError("NOT_FOUND", `${path} is no drive of cfs`, { details });
    await mustBeIdle(path);
    // In a state that is half written, missing extents would look like holes of whole files.
    if (names.includes(markName) && !isBeforeRepair)
      throw new CfsError("BUSY", `the repair of ${path} has not ended`, {
        details: { next: "add --before-repair, or first repeat cfs repair --force-quorum" },
      });
    const identity = await readIdentity(io, path).catch((reason: unknown) => {
      if (["NOT_FOUND", "CORRUPT", "IO"].includes(CfsError.from(reason).code)) return null;
      throw reason;
    });
    const other = drives.find((drive) => identity !== null && drive.identity !== null && drive.identity.clusterId !== identity.clusterId);
    if (other !== undefined)
      throw new CfsError("INVALID", `${other.path} and ${path} belong to different file systems`, {
        details: { next: "salvage each by itself" },
      });
    const replaced = `${path}/${replacedName}`;
    const last = isBeforeRepair ? (await readdir(replaced).catch((): string[] => [])).sort().at(-1) : undefined;
    drives.push(await DriveRemains.open(keys, path, identity, last === undefined ? undefined : `${replaced}/${last}`));
  }
  return drives;
}

export class Source {
  readonly drives: readonly DriveRemains[];
  readonly nodes: readonly NodeRemains[];
  readonly clusterId: string | null;
  /** Both by shard; undefined for one that is lost. */
  readonly replicas: readonly (RemainingReplica | undefined)[];
  readonly states: readonly (KvState | undefined)[];
  /** Files with changes in the journal that their state cannot take. */
  readonly outdated: Set<InodeNumber> = new Set();
  readonly #segments: SegmentRemains;

  constructor(drives: readonly DriveRemains[], nodes: readonly NodeRemains[]) {
    this.drives = drives;
    this.nodes = nodes;
    this.clusterId = drives.find(({ identity }) => identity !== null)?.identity?.clusterId ?? null;
    const length = Math.max(1, ...nodes.map(({ shardCount, logs }) => shardCount || Math.max(...logs.keys()) + 1));
    this.replicas = Array.from({ length }, (_, shard) => nodes.flatMap(({ replicas }) => replicas.get(shard) ?? []).sort(newestFirst)[0]);
    this.states = this.replicas.map((replica) => replica?.machine.state);
    for (const [shard, state] of this.states.entries()) {
      if (state !== undefined && this.clusterId !== null && state.superblock()?.clusterId !== this.clusterId)
        throw new CfsError("INVALID", "a drive without identity.json belongs to another file system", {
          details: { next: "salvage it by itself" },
        });
      for (const { command } of this.leftOver(shard)) for (const ino of contentChangedBy(command)) this.outdated.add(ino);
    }
    endTransactions(this.states);
    const table = this.states[0]?.superblock()?.drives ?? [];
    this.#segments = new SegmentRemains(this.clusterId, (index) =>
      drives.filter(({ identity }) => identity === null || identity.driveId === (table[index]?.id ?? identity.driveId)),
    );
  }

  /** The commands that are newer than the state of the shard. */
  *leftOver(shard: number): Generator<LogPosition & { readonly command: Command; readonly payloadOffsetBytes: number }> {
    const logs = this.nodes.flatMap((node) => node.logs.get(shard) ?? []).sort((one, other) => one.lastIndex - other.lastIndex);
    for (const log of logs) for (const entry of log.leftOver()) if (entry.index > (this.replicas[shard]?.facts.index ?? 0)) yield entry;
  }

  /** It has no state, or one that the journal cannot bring up to date. */
  lacksState(shard: number): boolean {
    const { index = -1, term = 0 } = this.replicas[shard]?.facts ?? {};
    // A replica that was applied to its end and has lost against another has only void entries.
    const isAhead = ({ logs, replicas }: NodeRemains): boolean =>
      (logs.get(shard)?.lastIndex ?? 0) > Math.max(index, replicas.get(shard)?.facts.index ?? 0) && (logs.get(shard)?.term ?? 0) >= term;
    return index < 0 || this.nodes.some(isAhead);
  }

  async readPayload(shard: number, position: LogPosition): Promise<Uint8Array | null> {
    for (const node of this.nodes) {
      const bytes = await unlessDamaged(() => node.readPayload(shard, position));
      if (bytes !== null) return bytes;
    }
    return null;
  }

  /** What is left of a piece of a file, and what to say about the rest. */
  async read(ino: InodeNumber, { source, lengthBytes }: Piece): Promise<{ readonly found: FoundBytes[]; readonly reason: string }> {
    const shard = shardOf(ino, this.replicas.length);
    const { machine } = this.replicas[shard] as RemainingReplica;
    if (source.kind === "log") {
      const { entryIndex: index, payloadOffsetBytes: begin } = source;
      const payload = await this.readPayload(shard, { index, term: machine.payloadTerm(index) });
      return {
        found: payload === null ? [] : [{ atBytes: 0, bytes: Buffer.from(payload.subarray(begin, begin + lengthBytes)) }],
        reason: "no journal here has these writes",
      };
    }
    const segment = source.kind === "chunk" ? soundSegment(machine.state, source.segment) : null;
    const chunk = source.kind === "chunk" ? segment?.chunks[source.chunkIndex] : undefined;
    if (source.kind !== "chunk" || segment === null || chunk === undefined) return { found: [], reason: "the state lacks its segment" };
    const reason = segment.copy === undefined ? "too few fragments are left" : "the bucket has the rest; see: cfs repair --help";
    return { found: await this.#segments.readChunk(segment, chunk, source.rawOffsetBytes, lengthBytes), reason };
  }
}

function contentChangedBy(command: Command): InodeNumber[] {
  if (command.type === "writeSegment") return command.writes.map(({ ino }) => ino);
  if (command.type === "copyRange") return [command.target];
  if (command.type === "publish") return command.swaps.map(({ ino }) => ino);
  return command.type === "write" || command.type === "allocate" || (command.type === "setAttributes" && command.sizeBytes !== null)
    ? [command.ino]
    : [];
}

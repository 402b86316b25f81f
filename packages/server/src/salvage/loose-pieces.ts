/**
 * Recovers file data of shards without a state. The chunk table of a segment names inode and offset
 * of each piece, and the journal has the last writes and some names.
 *
 * Nothing shows the size of a file, or which of two pieces for one place is valid. The later one
 * wins, and each file counts as incomplete. The lists lie in a scratch store:
 *
 *     "s" segment generation tableHash index  →  a fragment      "p" inode begin end  →  a piece
 */
import { CfsError, rootInode, silentLogger, systemClock } from "@cfs/core";
import { decodeCommands, keyAfter, kindRange, nameError, shardOfSegment } from "@cfs/namespace";
import type { Command, FragmentPlace, KvEntry, NewSegment, Write } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import { decodeOrigin, MirroredKv } from "@cfs/storage";
import { decodeSegmentTable, SegmentRemains } from "@cfs/storage/remains";
import type { FoundBytes, FragmentHeader, RemainingFile, StoredSegment } from "@cfs/storage/remains";
import { beginPhase } from "@cfs/tier/recovery";
import { Gaps } from "../remains/finding.ts";
import { shownPath } from "../remains/tree-remains.ts";
import { aside, workFolder } from "./target.ts";
import type { CopyParts } from "./tree-copy.ts";

type Found = Omit<FragmentHeader, "checksums" | "tableHash"> & { readonly place: FragmentPlace };

const pageSize = 1_000;
const depthMax = 64;
const sortable = (...numbers: readonly number[]): string => numbers.map((number) => String(number).padStart(16, "0")).join(" ");

export async function recoverLoosePieces(parts: CopyParts, isWanted: (shard: number) => boolean): Promise<void> {
  const listener = { onMemberFailed: (): void => undefined, onResync: (): void => undefined };
  const lists = await MirroredKv.open({ clock: systemClock(), log: silentLogger }, [`${parts.target.path}/${workFolder}/lists`], listener, {
    storeId: "salvage",
  });
  lists.endWaitsForSpace();
  try {
    const pieces = new LoosePieces(parts, lists);
    await pieces.searchDrives(isWanted);
    await pieces.copySegments();
    for (const shard of parts.source.states.keys()) if (isWanted(shard)) await pieces.copyJournal(shard);
    await pieces.nameFiles();
  } finally {
    await lists.close();
  }
}

/** A file in another shard than its name, as most files of `/`, is made by a transaction. */
export function namesIn(command: Command): { readonly ino: number; readonly parent: number; readonly name: string }[] {
  if (command.type === "prepare")
    return [command.crossing, ...(command.chained ?? [])]
      .flatMap(({ commands }) => decodeCommands(commands))
      .flatMap((one) => (one.type === "makeNode" && one.kind === "file" ? namesIn(one) : []));
  if (command.type !== "makeNode" && command.type !== "link") return [];
  const { ino, parent, name } = command;
  return name === null || nameError(name) !== null ? [] : [{ ino, parent, name }];
}

class LoosePieces {
  readonly #parts: CopyParts;
  readonly #lists: MirroredKv;
  /** Its places count the drives of the command line. */
  readonly #segments: SegmentRemains;
  /** For places of the journal, whose table of drives may be lost. */
  readonly #anywhere: SegmentRemains;
  /** By inode, and no more than the journal has entries. */
  readonly #names = new Map<number, { readonly parent: number; readonly name: string }>();
  #foundBytes = 0;

  constructor(parts: CopyParts, lists: MirroredKv) {
    const { clusterId, drives } = parts.source;
    this.#parts = parts;
    this.#lists = lists;
    this.#segments = new SegmentRemains(clusterId, (index) => drives.slice(index, index + 1));
    this.#anywhere = new SegmentRemains(clusterId, () => drives);
  }

  async #list(key: string, value: unknown): Promise<void> {
    this.#parts.job.signal.throwIfAborted();
    this.#lists.write([{ key, value: Buffer.from(JSON.stringify(value)) }]);
    await this.#lists.whenRoom();
  }

  /** `isLast` ends a run of keys that are equal in their first words. */
  async *#listed<Value>(letter: string, wordCount: number): AsyncGenerator<{ readonly value: Value; readonly isLast: boolean }> {
    const groupOf = (entry: KvEntry | undefined): string | undefined => entry?.key.split(" ", wordCount).join();
    for (let { begin } = kindRange(letter); ;) {
      const page = await this.#lists.scan({ ...kindRange(letter), begin, limit: pageSize + 1 });
      for (const [at, entry] of page.slice(0, pageSize).entries()) {
        yield { value: JSON.parse(Buffer.from(entry.value).toString()) as Value, isLast: groupOf(entry) !== groupOf(page[at + 1]) };
        begin = keyAfter(entry.key);
      }
      if (page.length <= pageSize) return;
    }
  }

  async *#containers(): AsyncGenerator<{ readonly drive: number; readonly container: number; readonly file: RemainingFile }> {
    const { source, job } = this.#parts;
    for (const [drive, remains] of source.drives.entries()) {
      for await (const found of remains.allContainers()) {
        job.signal.throwIfAborted();
        yield { drive, ...found };
      }
    }
  }

  async searchDrives(isWanted: (shard: number) => boolean): Promise<void> {
    const { job } = this.#parts;
    let totalBytes = 0;
    for await (const { file } of this.#containers()) totalBytes += file.sizeBytes;
    beginPhase(job, "search", totalBytes);
    for await (const { drive, container, file } of this.#containers()) {
      for await (const { header, offsetBytes } of this.#segments.search(file)) {
        const { checksums: _checksums, tableHash, ...facts } = header;
        if (!isWanted(shardOfSegment(facts.segment as NewSegment["id"]))) continue;
        // A write that was given up can have left another layout under the same number.
        const key = `s${sortable(facts.segment, facts.generation, facts.k, facts.m)} ${Buffer.from(tableHash).toString("hex")} ${facts.index}`;
        await this.#list(key, { ...facts, place: { drive, container, offsetBytes } } satisfies Found);
        this.#foundBytes += facts.fragmentBytes;
      }
      job.progress.doneBytes += file.sizeBytes;
    }
  }

  async copySegments(): Promise<void> {
    const { job, target } = this.#parts;
    beginPhase(job, "pieces", this.#foundBytes);
    let [places, unreadableCount]: [FragmentPlace[], number] = [[], 0];
    for await (const { value, isLast } of this.#listed<Found>("s", 5)) {
      places[value.index] = value.place;
      job.progress.doneBytes += value.fragmentBytes;
      if (!isLast) continue;
      await this.#copySegment({ ...value, id: value.segment, places, chunks: [] }, value).catch((reason: unknown) => {
        if (!(reason instanceof CfsError) || reason.code !== "CORRUPT") throw reason;
        unreadableCount++;
      });
      places = [];
    }
    if (unreadableCount > 0)
      target.report({ kind: "note", reason: `segments with too few fragments to tell whose data they have: ${unreadableCount}` });
  }

  async #copySegment(bare: StoredSegment, { segmentBytes, tableBytes }: Found): Promise<void> {
    const table = await this.#segments.readWhole(bare, segmentBytes - tableBytes, tableBytes);
    const chunks = decodeSegmentTable(table ?? new Uint8Array(0), crc32c).pieces.flatMap((piece) =>
      piece.chunks.map((chunk) => ({ ...chunk, ...decodeOrigin(piece.origin), storedOffsetBytes: chunk.storedOffset })),
    );
    for (const chunk of chunks)
      await this.#write(
        chunk.ino,
        chunk.offsetBytes + chunk.rawOffset,
        await this.#segments.readChunk({ ...bare, chunks }, chunk, 0, chunk.rawBytes),
      );
  }

  async copyJournal(shard: number): Promise<void> {
    const { source } = this.#parts;
    for (const { command, payloadOffsetBytes, ...position } of source.leftOver(shard)) {
      for (const named of namesIn(command)) this.#names.set(named.ino, named);
      if (command.type === "writeSegment") for (const write of command.writes) await this.#copyWrite(write, command.segment);
      if (command.type !== "write") continue;
      const payload = command.source.kind === "inline" ? command.source.bytes : await source.readPayload(shard, position);
      const bytes = payload?.subarray(payloadOffsetBytes, payloadOffsetBytes + command.lengthBytes);
      if (bytes !== undefined) await this.#write(command.ino, command.offsetBytes, [{ atBytes: 0, bytes }]);
    }
  }

  /** The entry describes its chunks, so this needs no table. */
  async #copyWrite(write: Write, segment: NewSegment): Promise<void> {
    let { offsetBytes } = write;
    for (const { lengthBytes, source } of write.source.kind === "extents" ? write.source.extents : []) {
      const chunk = source.kind === "chunk" && source.segment === segment.id ? segment.chunks[source.chunkIndex] : undefined;
      if (chunk !== undefined && source.kind === "chunk")
        await this.#write(
          write.ino,
          offsetBytes,
          await this.#anywhere.readChunk({ ...segment, generation: 1 }, chunk, source.rawOffsetBytes, lengthBytes),
        );
      offsetBytes += lengthBytes;
    }
  }

  async #write(ino: number, offsetBytes: number, found: readonly FoundBytes[]): Promise<void> {
    const { target } = this.#parts;
    const file = `${target.root}/${workFolder}/piece-${ino}`;
    for (const { atBytes, bytes } of found) {
      const range = [ino, offsetBytes + atBytes, offsetBytes + atBytes + bytes.length];
      const refusal = await target.run((batch) => [batch.create(file, 0o600), batch.write(file, offsetBytes + atBytes, bytes)]);
      if (refusal === null) await this.#list(`p${sortable(...range)}`, range);
      else target.report({ kind: "lost", path: `inode ${ino}`, reason: `the target refuses a piece (${refusal})` });
    }
  }

  /** As far as the journal tells under which names it was made. */
  #pathOf(ino: number, depth = 0): string {
    const known = depth < depthMax ? this.#names.get(ino) : undefined;
    if (known === undefined) return ino === rootInode ? "" : `/inode-${ino}`;
    return `${this.#pathOf(known.parent, depth + 1)}/${known.name}`;
  }

  async nameFiles(): Promise<void> {
    const { target } = this.#parts;
    let [gaps, endBytes] = [new Gaps(), 0];
    for await (const { value, isLast } of this.#listed<[number, number, number]>("p", 1)) {
      const [ino, begin, end] = value;
      gaps.add(endBytes, begin);
      endBytes = Math.max(endBytes, end);
      if (!isLast) continue;
      const path = this.#pathOf(ino);
      // Several inodes can have had one name.
      for (const place of [`${aside}/pieces${path}`, `${aside}/pieces/inode-${ino}`]) {
        await target.makeParents(place);
        if ((await target.place(`${workFolder}/piece-${ino}`, place, false)) !== null) continue;
        const reason = "without the state, its size is not known, and parts may be outdated";
        const { missingBytes, missingRanges } = gaps;
        target.report({ kind: "incomplete", path: shownPath(path), reason, missingBytes, missingRanges, savedAs: shownPath(place) });
        break;
      }
      [gaps, endBytes] = [new Gaps(), 0];
    }
  }
}

/**
 * Seeded nonsense at the decoders of the group log and of the batches between nodes: `node --conditions=cfs-source packages/replication/src/group-log/group-log.fuzz.ts [COUNT] [SEED]`.
 *
 * Half of the inputs are valid streams with some bytes changed, cut or doubled. Whatever comes in, a decoder gives records or throws CORRUPT; it never
 * fails otherwise, hangs, or gives more bytes than it was given.
 */
import { ByteWriter, CfsError } from "@cfs/core";
import type { Random } from "@cfs/core";
import { decodeEnvelope, encodeEnvelope } from "../envelope-format.ts";
import { writeEntry, writeHardState, writePayloadHead, writePlaced, writeRemoved, writeSnapshot } from "../group-record-format.ts";
import { decodePeerBatch, encodePeerBatch } from "../peer-batch-format.ts";
import { compressRecords } from "../testing/compress-records.ts";
import { decodeHead } from "./compressed-head.ts";

import { seededRandom } from "@cfs/storage";

const configuration = { voters: [1, 2, 3], votersOutgoing: [4], learners: [5], learnersNext: [], autoLeave: true };

function below(random: Random, bound: number): number {
  return Math.floor(random.next() * bound);
}

/** Writes some record of any kind. */
function writeRecord(writer: ByteWriter, random: Random): void {
  const group = 1 + below(random, 300);
  const index = 1 + below(random, 2 ** 40);
  const term = 1 + below(random, 2 ** 20);
  const bytes = new Uint8Array(below(random, 40));
  const data = encodeEnvelope({ command: bytes, payload: { sizeBytes: index, crc: term } });
  const writers = [
    () => writeEntry(writer, group, { index, term, kind: 1, data }, false),
    () => writeEntry(writer, group, { index, term, kind: 2, data: bytes }, true),
    () => writeHardState(writer, group, { term, vote: 2, commit: index }),
    () => writeSnapshot(writer, group, { index, term, configuration }, null),
    () => writeSnapshot(writer, group, { index, term, configuration }, index),
    () => writePayloadHead(writer, group, index, term),
    () => writeRemoved(writer, group),
    () => writePlaced(writer, group, term, [{ index, term, offsetBytes: 4096, sizeBytes: 7 }]),
  ];
  writers[below(random, writers.length)]?.();
}

function inputOf(random: Random): Uint8Array {
  if (random.next() < 0.3) return random.bytes(new Uint8Array(below(random, 120)));
  const writer = new ByteWriter();
  for (let count = 1 + below(random, 5); count > 0; count--) writeRecord(writer, random);
  let bytes = writer.take();
  for (let count = below(random, 4); count > 0 && bytes.length > 0; count--) {
    const at = below(random, bytes.length);
    const dice = random.next();
    if (dice < 0.7) bytes[at] = below(random, 256);
    else if (dice < 0.85) bytes = bytes.slice(0, at);
    else bytes = Buffer.concat([bytes, bytes.subarray(at)]);
  }
  return bytes;
}

/** Bytes that the decoded records hold. */
function weigh(input: Uint8Array): number {
  let sizeBytes = 0;
  decodeHead(input, (record) => {
    if (record.type === "entry" || record.type === "moved") {
      sizeBytes += record.entry.data.length;
      if (record.entry.data.length > 0) decodeEnvelope(record.entry.data);
    } else if (record.type === "placed") sizeBytes += record.payloads.length;
  });
  return sizeBytes;
}

function batchOf(random: Random): Uint8Array {
  const [group, index, term] = [1 + below(random, 300), 1 + below(random, 2 ** 40), 1 + below(random, 2 ** 20)];
  const entries = [{ term, index: index + 1, kind: 1 as const, data: new Uint8Array(below(random, 30)) }];
  const message = { type: "append" as const, from: 1, to: 2, term, prevIndex: index, prevTerm: term, commit: index, entries };
  const batch = Buffer.concat(
    encodePeerBatch([
      { type: "payloads", group, payloads: [{ index, term, bytes: new Uint8Array(below(random, 30)) }] },
      { type: "raft", group, message, gate: index, held: 0 },
      { type: "want", group, entries: [{ index, term }] },
      { type: "state", group, afterIndex: index - 1, index, bytes: new Uint8Array(below(random, 30)) },
      { type: "held", group, replica: 3, term, index },
    ]),
  );
  for (let count = 1 + below(random, 3); count > 0; count--) batch[below(random, batch.length)] = below(random, 256);
  return random.next() < 0.3 ? batch.subarray(0, below(random, batch.length)) : batch;
}

function refusedOrNot(at: number, seed: number, decode: () => unknown): void {
  try {
    decode();
  } catch (reason) {
    if (!(reason instanceof CfsError) || reason.code !== "CORRUPT") throw new Error(`input ${at} of seed ${seed}`, { cause: reason });
  }
}

export function fuzzGroupLog(count: number, seed: number): { readonly decoded: number; readonly refused: number } {
  const random = seededRandom(seed);
  const counts = { decoded: 0, refused: 0 };
  for (let at = 0; at < count; at++) {
    const input = inputOf(random);
    try {
      if (weigh(input) > input.length) throw new Error(`input ${at} of seed ${seed} gave more bytes than it has`);
      counts.decoded++;
    } catch (reason) {
      if (!(reason instanceof CfsError) || reason.code !== "CORRUPT") throw new Error(`input ${at} of seed ${seed}`, { cause: reason });
      counts.refused++;
    }
    if (at % 64 === 0) {
      const compressed = compressRecords(input);
      refusedOrNot(at, seed, () => weigh(compressed.with(below(random, compressed.length), below(random, 256))));
    }
    refusedOrNot(at, seed, () => decodePeerBatch(batchOf(random)));
  }
  return counts;
}

if (import.meta.main) {
  const count = Number(process.argv[2] ?? 2_000_000);
  const seed = Number(process.argv[3] ?? 1);
  const begin = performance.now();
  const counts = fuzzGroupLog(count, seed);
  console.log(`${count} inputs, seed ${seed}: ${JSON.stringify(counts)}, ${Math.round(performance.now() - begin)} ms`);
}

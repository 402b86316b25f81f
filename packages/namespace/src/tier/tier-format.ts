/**
 * Binary form of the command `changeTier`: | count v | changes |. v = varint.
 *
 *     | 0 | settings, empty for none |      | 2 | segment v | hasCopy 1 | copy |
 *     | 1 | entryIndex v |                  | 3 | segment v | blob |
 *     | 4 | segment v | generation v | k 1 | m 1 | fragmentBytes v | count v | places |
 *     | 5 | stamps |                        | 6 | queue 1 | name | count v | number v … |
 *     | 7 | as 6 | round v |
 */
import type { ByteReader, ByteWriter } from "@cfs/core";
import { readCopy, readPlace, readSegmentId, writeCopy, writePlace } from "../format/content-format.ts";
import { readCode, writeCode } from "../format/publish-format.ts";
import { readList } from "../format/record-codec.ts";
import { corrupt } from "../format/record-format.ts";
import type { ChangeTier, TierChange } from "./change-tier.ts";
import { tierQueues } from "./tier-tasks.ts";
import type { TierTask } from "./tier-tasks.ts";

export function writeChangeTier(writer: ByteWriter, { changes }: ChangeTier): void {
  writer.list(changes, writeChange);
}

function writeChange(writer: ByteWriter, change: TierChange): void {
  switch (change.kind) {
    case "settings":
      return void writer.u8(0).bytes(change.settings ?? new Uint8Array(0));
    case "stamps":
      return void writer.u8(5).bytes(change.stamps);
    case "addTask":
      return void writeTask(writer.u8(6), change);
    case "endTask":
      return void writeTask(writer.u8(7), change).varint(change.round);
    case "dropPayload":
      return void writer.u8(1).varint(change.entryIndex);
    case "copy":
      return writeCopy(writer.u8(2).varint(change.segment), change.copy);
    case "evict":
      return void writer.u8(3).varint(change.segment).latin1(change.blob);
    case "recall": {
      const { generation, fragmentBytes, places } = change.fragments;
      writer.u8(4).varint(change.segment).varint(generation);
      return void writeCode(writer, change.fragments).varint(fragmentBytes).list(places, writePlace);
    }
  }
}

export function readChangeTier(reader: ByteReader): ChangeTier {
  return { type: "changeTier", changes: readList(reader, reader.varint(), readChange) };
}

function readChange(reader: ByteReader): TierChange {
  switch (reader.u8()) {
    case 0: {
      const settings = reader.bytes();
      return { kind: "settings", settings: settings.length === 0 ? null : settings };
    }
    case 1:
      return { kind: "dropPayload", entryIndex: reader.varint() };
    case 2:
      return { kind: "copy", segment: readSegmentId(reader), copy: readCopy(reader) };
    case 3:
      return { kind: "evict", segment: readSegmentId(reader), blob: reader.latin1() };
    case 4: {
      const segment = readSegmentId(reader);
      const shape = { generation: reader.varint(), ...readCode(reader), fragmentBytes: reader.varint() };
      return { kind: "recall", segment, fragments: { ...shape, places: readList(reader, reader.varint(), readPlace) } };
    }
    case 5:
      return { kind: "stamps", stamps: reader.bytes() };
    case 6:
      return { kind: "addTask", ...readTask(reader) };
    case 7:
      return { kind: "endTask", ...readTask(reader), round: reader.varint() };
    default:
      return corrupt("a change of the tier is of unknown kind");
  }
}

function writeTask(writer: ByteWriter, { queue, name, numbers }: Omit<TierTask, "round">): ByteWriter {
  return writer.u8(tierQueues.indexOf(queue)).latin1(name).varints(numbers);
}

function readTask(reader: ByteReader): Omit<TierTask, "round"> {
  const queue = tierQueues[reader.u8()] ?? corrupt("a task of the tier is of an unknown queue");
  return { queue, name: reader.latin1(), numbers: reader.varints() };
}

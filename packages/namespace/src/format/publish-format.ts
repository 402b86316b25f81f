/** Binary form of new segments and of swaps, which several commands of the server carry. */
import type { ByteReader, ByteWriter } from "@cfs/core";
import type { NewSegment, Swap } from "../commands.ts";
import {
  readChunkShape,
  readList,
  readPlace,
  readSegmentId,
  readSource,
  writeChunkShape,
  writePlace,
  writeSource,
} from "./content-format.ts";
import { corrupt, readInodeNumber } from "./record-format.ts";

export function writeNewSegment(writer: ByteWriter, segment: NewSegment): void {
  writer.varint(segment.id).u8(segment.k).u8(segment.m).varint(segment.fragmentBytes).varint(segment.segmentBytes);
  writer.varint(segment.places.length);
  for (const place of segment.places) writePlace(writer, place);
  writer.varint(segment.chunks.length);
  // The references of a new segment, always 0, have their place in the format.
  for (const chunk of segment.chunks) writeChunkShape(writer, chunk).varint(0);
}

export function readNewSegment(reader: ByteReader): NewSegment {
  const id = readSegmentId(reader);
  const k = reader.u8();
  const m = reader.u8();
  const fragmentBytes = reader.varint();
  const segmentBytes = reader.varint();
  const places = readList(reader, reader.varint(), readPlace);
  const chunks = readList(reader, reader.varint(), () => {
    const shape = readChunkShape(reader);
    if (reader.varint() !== 0) corrupt("a new segment has references");
    return shape;
  });
  return { id, k, m, fragmentBytes, segmentBytes, places, chunks };
}

export function writeSwap(writer: ByteWriter, swap: Swap): void {
  writer.varint(swap.ino).varint(swap.offsetBytes).varint(swap.lengthBytes);
  writeSource(writer, swap.from);
  writeSource(writer, swap.to);
}

export function readSwap(reader: ByteReader): Swap {
  return {
    ino: readInodeNumber(reader),
    offsetBytes: reader.varint(),
    lengthBytes: reader.varint(),
    from: readSource(reader),
    to: readSource(reader),
  };
}

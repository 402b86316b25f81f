/** Binary form of new segments and of swaps, which several commands of the server carry. */
import type { ByteReader, ByteWriter, SegmentId } from "@cfs/core";
import type { NewSegment, Swap } from "../commands.ts";
import { readStamp, writeStamp } from "../content/stamps.ts";
import { readChunkShape, readPlace, readSegmentId, readSource, writeChunkShape, writePlace, writeSource } from "./content-format.ts";
import { readList } from "./record-codec.ts";
import { corrupt, readInodeNumber } from "./record-format.ts";

type CodeOfSegment = Pick<NewSegment, "k" | "m" | "hasOwnCode">;

/** In the byte of m. */
const ownCodeFlag = 0x80;
/** No segment has this number. The stamp and the real number follow it. */
const stampMark = 0;

export function writeCode(writer: ByteWriter, { k, m, hasOwnCode }: CodeOfSegment): ByteWriter {
  return writer.u8(k).u8(m | (hasOwnCode ? ownCodeFlag : 0));
}

export function readCode(reader: ByteReader): CodeOfSegment {
  const [k, m] = [reader.u8(), reader.u8()];
  return m < ownCodeFlag ? { k, m } : { k, m: m - ownCodeFlag, hasOwnCode: true };
}

export function writeNewSegment(writer: ByteWriter, segment: NewSegment): void {
  if (segment.stamp !== undefined) writeStamp(writer.varint(stampMark), segment.stamp);
  writeCode(writer.varint(segment.id), segment).varint(segment.fragmentBytes).varint(segment.segmentBytes);
  writer.list(segment.places, writePlace);
  writer.varint(segment.chunks.length);
  // The references of a new segment, always 0, have their place in the format.
  for (const chunk of segment.chunks) writeChunkShape(writer, chunk).varint(0);
}

export function readNewSegment(reader: ByteReader): NewSegment {
  const first = reader.varint();
  const identity = first === stampMark ? { stamp: readStamp(reader), id: readSegmentId(reader) } : { id: first as SegmentId };
  const code = readCode(reader);
  const fragmentBytes = reader.varint();
  const segmentBytes = reader.varint();
  const places = readList(reader, reader.varint(), readPlace);
  const chunks = readList(reader, reader.varint(), () => {
    const shape = readChunkShape(reader);
    if (reader.varint() !== 0) corrupt("a new segment has references");
    return shape;
  });
  return { ...identity, ...code, fragmentBytes, segmentBytes, places, chunks };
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

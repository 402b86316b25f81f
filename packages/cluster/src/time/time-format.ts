/**
 * The time of the cluster, in each beat and in the state store of each node. v = varint, and
 * s = a sign byte and a varint. A newer release may add fields at the end.
 *
 *     | version u8 | serial v | nowMs s | gapMs s | oldGapMs s | waitedMs v | driftMs s |
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { TimeState } from "./time-rules.ts";

const version = 1;
const scratch = new ByteWriter();

export function encodeTime({ serial, nowMs, gapMs, oldGapMs, waitedMs, driftMs }: TimeState): Uint8Array {
  const writer = scratch.begin().u8(version).varint(serial);
  const signed = (ms: number): ByteWriter => writer.u8(Number(ms < 0)).varint(Math.round(Math.abs(ms)));
  for (const ms of [nowMs, gapMs, oldGapMs]) signed(ms);
  writer.varint(Math.round(waitedMs));
  return signed(driftMs).take();
}

export function decodeTime(bytes: Uint8Array): TimeState {
  const reader = new ByteReader(bytes, "time of the cluster");
  if (reader.u8() !== version) throw new CfsError("CORRUPT", "the time of the cluster has an unknown version");
  const signed = (): number => (reader.u8() === 0 ? reader.varint() : 0 - reader.varint());
  return { serial: reader.varint(), nowMs: signed(), gapMs: signed(), oldGapMs: signed(), waitedMs: reader.varint(), driftMs: signed() };
}

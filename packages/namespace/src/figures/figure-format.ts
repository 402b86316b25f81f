/**
 * The results of long counts, which outlive their server (docs/adr/0113-starts-read-little.md).
 * Each record begins with its version, 1 (v = varint).
 *
 *     figures  | count v | basis v | … | count v | amount v | … |
 *     command  | kind 1 | figures |
 */
import type { ByteReader, ByteWriter } from "@cfs/core";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt } from "../format/record-format.ts";

/** The positions are on disk: never changed. The first one is not used. */
export const figureKinds = ["unused", "savings", "homes", "caches"] as const;
export type FigureKind = (typeof figureKinds)[number];

/** Of each list. */
const figuresMax = 65_536;

/** All numbers are safe integers, and none is negative. */
export interface Figures {
  /** Describes the state that was counted, so that a worker sees when it must count again. */
  readonly basis: readonly number[];
  readonly amounts: readonly number[];
}

/** Only with `rulesWithFigures`. */
export interface ChangeFigures extends Figures {
  readonly type: "changeFigures";
  readonly kind: FigureKind;
}

const readNumber = (reader: ByteReader): number => reader.varint();

function writeFigures(writer: ByteWriter, { basis, amounts }: Figures): void {
  writer.varints(basis).varints(amounts);
}

function readFigures(reader: ByteReader): Figures {
  return { basis: readUpTo(reader, figuresMax, readNumber), amounts: readUpTo(reader, figuresMax, readNumber) };
}

export const figuresCodec: RecordCodec<Figures> = recordCodec("the result of a count", writeFigures, readFigures);

export function writeChangeFigures(writer: ByteWriter, command: ChangeFigures): void {
  writeFigures(writer.u8(figureKinds.indexOf(command.kind)), command);
}

export function readChangeFigures(reader: ByteReader): ChangeFigures {
  const kind = figureKinds[reader.u8()] ?? corrupt("the result of a count is of unknown kind");
  return { type: "changeFigures", kind, ...readFigures(reader) };
}

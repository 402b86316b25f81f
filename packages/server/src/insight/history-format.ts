/**
 * The lines of `history.log`. Each is one JSON object, and stands for itself:
 *
 *     {"v":1,"id":…,"timeMs":…,"level":…,"kind":…,"subject":…,"phase":…,"text":…,"node":…}    an event
 *     {"v":1,"timeMs":…,"usedBytes":…,"availableBytes":…}                                     a sample
 *
 * Invariant: a line that is damaged, or of another version, is skipped. The history is no reason to
 * keep a server from starting.
 */

/** As in insight.proto. The format does not follow when a message changes. */
interface ClusterEvent {
  readonly id: string;
  readonly timeMs: number;
  readonly level: "note" | "warning" | "critical";
  readonly kind: string;
  readonly subject: string;
  readonly phase: "moment" | "begin" | "end";
  readonly text: string;
  readonly node: number;
}

interface SpaceSample {
  readonly timeMs: number;
  readonly usedBytes: number;
  readonly availableBytes: number;
}

export type HistoryRecord = ClusterEvent | SpaceSample;

export const historyVersion = 1;
/** The limits of insight.proto. Another server rejects a record beyond them. */
const bytesMax = { id: 128, kind: 64, subject: 256, text: 2048 };
const timeMsMax = 8_640_000_000_000_000;

export function isEvent(record: HistoryRecord): record is ClusterEvent {
  return "id" in record;
}

export function encodeHistory(records: readonly HistoryRecord[]): string {
  return records.map((record) => `${JSON.stringify({ v: historyVersion, ...record })}\n`).join("");
}

export function decodeHistory(text: string): HistoryRecord[] {
  return text.split("\n").flatMap((line) => recordOf(fieldsOf(line)) ?? []);
}

function fieldsOf(line: string): Readonly<Record<string, unknown>> {
  try {
    return Object(JSON.parse(line)) as Record<string, unknown>;
  } catch {
    // A crash can leave a part of the last line.
    return {};
  }
}

function isCount(value: unknown, max: number = Number.MAX_SAFE_INTEGER): value is number {
  return typeof value === "number" && Number.isInteger(value) && value >= 0 && value <= max;
}

function isText(value: unknown, max: number): value is string {
  return typeof value === "string" && Buffer.byteLength(value) <= max;
}

function recordOf(fields: Readonly<Record<string, unknown>>): HistoryRecord | null {
  const { v, id, timeMs, level, kind, subject, phase, text, node, usedBytes, availableBytes } = fields;
  if (v !== historyVersion || !isCount(timeMs, timeMsMax)) return null;
  if (id === undefined) return isCount(usedBytes) && isCount(availableBytes) ? { timeMs, usedBytes, availableBytes } : null;
  if (!isText(id, bytesMax.id) || !isText(kind, bytesMax.kind) || !isCount(node, 2 ** 32 - 1)) return null;
  if (!isText(subject, bytesMax.subject) || !isText(text, bytesMax.text)) return null;
  if (level !== "note" && level !== "warning" && level !== "critical") return null;
  if (phase !== "moment" && phase !== "begin" && phase !== "end") return null;
  return { id, timeMs, level, kind, subject, phase, text, node };
}

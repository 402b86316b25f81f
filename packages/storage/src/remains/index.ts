/** Reads what is left on drives, without a server and without a write to them. */
export { DriveRemains } from "./drive-remains.ts";
export type { RemainingFile } from "./drive-remains.ts";
export { JournalRemains } from "./journal-remains.ts";
export { SegmentRemains } from "./segment-remains.ts";
export type { FoundBytes, StoredSegment } from "./segment-remains.ts";
export { StateRemains } from "./state-remains.ts";
export { fromNodeError } from "../device/node-error.ts";
export { fragmentRanges } from "../segment/fragment-format.ts";
export type { FragmentHeader } from "../segment/fragment-codec.ts";
export { decodeSegmentTable } from "../segment/table-format.ts";

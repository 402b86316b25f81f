/** What a mount needs to read and pack segments. It loads no code for drives, logs or the state. */
export { FragmentReader } from "./segment/fragment-reader.ts";
export { cutViews, joinRanges } from "./segment/stored-range.ts";
export type { StoredRange } from "./segment/stored-range.ts";
export type { FragmentSource } from "./segment/fragment-source.ts";
export { nativeCodec } from "./segment/native-codec.ts";
export { NativePacker } from "./segment/native-packer.ts";
export { ByteBudget } from "./segment/byte-budget.ts";
export { blockBytes as fragmentBlockBytes } from "./segment/fragment-source.ts";
export { ReadPace } from "./segment/read-pace.ts";

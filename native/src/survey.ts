/** The chunks that a hashed pack would cut from a piece: the face of native/addon/src/survey.rs. */
import { loadAddon } from "./binding.ts";

/** Similar chunks are likely to agree in one of its three words. A word of 0 says nothing. */
export type Sketch = readonly number[];

export interface SurveyedChunk {
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  /** BLAKE3. */
  readonly hash: Uint8Array;
  readonly sketch: Sketch;
}

export interface SurveyOptions {
  /** Default false: sketches are zeros. */
  readonly isSketched?: boolean;
}

interface SurveyAddon {
  surveyChunks(bytes: Uint8Array, isSketched: boolean): Promise<Uint8Array>;
  surveyChunksSync(bytes: Uint8Array, isSketched: boolean): Uint8Array;
}

const hashOffsetBytes = 16;
const recordBytes = 48;

function chunksOf(records: Uint8Array): SurveyedChunk[] {
  const view = new DataView(records.buffer, records.byteOffset, records.length);
  const chunks: SurveyedChunk[] = [];
  for (let at = 0, offsetBytes = 0; at < records.length; at += recordBytes) {
    const lengthBytes = view.getUint32(at, true);
    const sketch = [4, 8, 12].map((word) => view.getUint32(at + word, true));
    chunks.push({ offsetBytes, lengthBytes, sketch, hash: records.subarray(at + hashOffsetBytes, at + recordBytes) });
    offsetBytes += lengthBytes;
  }
  return chunks;
}

/** Works on a copy of the bytes, on a thread of Node's pool. */
export async function surveyChunks(bytes: Uint8Array, { isSketched = false }: SurveyOptions = {}): Promise<SurveyedChunk[]> {
  return chunksOf(await (loadAddon() as SurveyAddon).surveyChunks(bytes, isSketched));
}

export function surveyChunksSync(bytes: Uint8Array, { isSketched = false }: SurveyOptions = {}): SurveyedChunk[] {
  return chunksOf((loadAddon() as SurveyAddon).surveyChunksSync(bytes, isSketched));
}

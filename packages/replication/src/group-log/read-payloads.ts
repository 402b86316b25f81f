/** Reads the payloads of many entries file by file, and neighbours with one read. */
import type { Journal } from "@cfs/storage";
import type { GroupId } from "../group-log.ts";
import type { PayloadPlaces } from "../payload-places.ts";
import { isOfTerm, payloadNotHere } from "./payload-files.ts";

export async function readPayloads(
  journal: Journal,
  group: GroupId,
  places: PayloadPlaces | undefined,
  indexes: readonly number[],
  terms: readonly number[],
): Promise<Uint8Array[]> {
  const byFile = new Map<number, { at: number; offsetBytes: number; payloadBytes: number }[]>();
  for (const [at, index] of indexes.entries()) {
    const row = places?.rowOf(index) ?? -1;
    if (places === undefined || row === -1 || !isOfTerm(places.termAt(row), terms[at])) throw payloadNotHere(group, index);
    const wanted = { at, offsetBytes: places.offsetAt(row), payloadBytes: places.sizeAt(row) };
    const list = byFile.get(places.fileIdAt(row));
    if (list === undefined) byFile.set(places.fileIdAt(row), [wanted]);
    else list.push(wanted);
  }
  const found: Uint8Array[] = [];
  const reads = [...byFile].map(async ([fileId, wanted]) => {
    wanted.sort((a, b) => a.offsetBytes - b.offsetBytes);
    const read = await journal.readPayloads(fileId, wanted);
    for (const [at, bytes] of read.entries()) found[(wanted[at] as { at: number }).at] = bytes;
  });
  await Promise.all(reads);
  return found;
}

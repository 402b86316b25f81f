/** Reads the payloads of many entries file by file, and neighbours with one read. */
import { allEnded } from "@cfs/core";
import type { Journal } from "@cfs/storage";
import type { GroupId, PayloadReader } from "../group-log.ts";
import type { PayloadPlaces } from "../payload-places.ts";
import { isOfTerm, payloadNotHere } from "./payload-files.ts";

export async function readPayloads(
  journal: Journal,
  group: GroupId,
  places: PayloadPlaces | undefined,
  indexes: readonly number[],
  terms: readonly number[],
  use: PayloadReader,
): Promise<void> {
  const byFile = new Map<number, { at: number; offsetBytes: number; payloadBytes: number }[]>();
  for (const [at, index] of indexes.entries()) {
    const row = places?.rowOf(index) ?? -1;
    if (places === undefined || row === -1 || !isOfTerm(places.termAt(row), terms[at])) throw payloadNotHere(group, index);
    const wanted = { at, offsetBytes: places.offsetAt(row), payloadBytes: places.sizeAt(row) };
    const list = byFile.get(places.fileIdAt(row));
    if (list === undefined) byFile.set(places.fileIdAt(row), [wanted]);
    else list.push(wanted);
  }
  const reads = [...byFile].map(([fileId, wanted]) => {
    wanted.sort((a, b) => a.offsetBytes - b.offsetBytes);
    return journal.readPayloads(fileId, wanted, ({ at }, payload) => use(at, payload));
  });
  // After a failure too, no read may outlast this call: `use` writes to memory of the caller.
  await allEnded(reads);
}

/** Reads a directory in the order of the store. A name that stays in it comes exactly once. */
import type { InodeNumber } from "@cfs/core";
import type { Port } from "@cfs/engine";
import type { NamedDirent } from "@cfs/namespace";
import { batchRows } from "./long-lists.ts";

export async function* directoryBatches(
  views: Pick<Port<"views">, "list">,
  cut: number,
  directory: InodeNumber,
): AsyncGenerator<readonly NamedDirent[], void, void> {
  for (let cookie = 0; ;) {
    const { entries, isEnd } = await views.list(cut, directory, cookie, batchRows);
    yield entries;
    const last = entries.at(-1);
    if (isEnd || last === undefined) return;
    cookie = last.cookie;
  }
}

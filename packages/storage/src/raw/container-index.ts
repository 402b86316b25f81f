/**
 * In which areas each container of a raw device has a record. Pure.
 *
 * A drive of 30 TB has half a million containers, so an entry is one number in a list of 8 bytes
 * each, and no object. Keys that lie near each other share a list.
 */
import { areaCountMax } from "./label-format.ts";

const keysPerList = 4096;

const listOf = (key: number): number => Math.floor(key / keysPerList);
const entryOf = (key: number, area: number): number => (key % keysPerList) * areaCountMax + area;

export class ContainerIndex {
  readonly #lists = new Map<number, number[]>();

  add(key: number, area: number): void {
    const list = this.#lists.get(listOf(key));
    if (list === undefined) this.#lists.set(listOf(key), [entryOf(key, area)]);
    else list.push(entryOf(key, area));
  }

  delete(key: number, area: number): void {
    const list = this.#lists.get(listOf(key)) ?? [];
    const at = list.indexOf(entryOf(key, area));
    if (at >= 0) list.splice(at, 1);
    if (list.length === 0) this.#lists.delete(listOf(key));
  }

  areasOf(key: number): number[] {
    const [first, areas] = [entryOf(key, 0), new Array<number>()];
    for (const entry of this.#lists.get(listOf(key)) ?? []) if (entry >= first && entry < first + areaCountMax) areas.push(entry - first);
    return areas;
  }

  keys(): number[] {
    return [...this.#lists].flatMap(([at, list]) => [...new Set(list.map((entry) => at * keysPerList + Math.floor(entry / areaCountMax)))]);
  }
}

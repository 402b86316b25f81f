/** A drive of this node as the store of segments sees it, for the serving node of one term. */
import type { FragmentPlace } from "@cfs/namespace";
import type { StorableFragment } from "./container-lane.ts";
import type { Containers } from "./containers.ts";
import type { FragmentDrive, Unswept } from "./fragment-drive.ts";
import { termByShard } from "./shard-fences.ts";
import type { ShardTerm } from "./shard-fences.ts";
import type { SweepMark } from "./sweep-mark.ts";
import type { Bounds } from "./used-ranges.ts";

export interface LocalDriveOptions {
  /** In the table of drives. */
  readonly index: number;
  /** This node. */
  readonly node: number;
  /** In which the serving node began to serve, or `termByShard`. */
  readonly term: number;
}

export class LocalDrive implements FragmentDrive {
  readonly index: number;
  readonly node: number;
  readonly presence = "here";
  readonly containers: Containers;
  readonly #term: number;

  private constructor(containers: Containers, { index, node, term }: LocalDriveOptions) {
    this.containers = containers;
    this.index = index;
    this.node = node;
    this.#term = term;
  }

  /** The containers stay with their owner, who closes them. */
  static async open(containers: Containers, options: LocalDriveOptions): Promise<LocalDrive> {
    if (options.term !== termByShard) await containers.beginTerm(options.term);
    return new LocalDrive(containers, options);
  }

  get unusedBytes(): number {
    return this.containers.unusedBytes;
  }

  async store(fragment: StorableFragment, isBackground = false, by?: ShardTerm): Promise<FragmentPlace> {
    const { container, offsetBytes } = await this.containers.store(fragment, by ?? this.#term, isBackground);
    return { drive: this.index, container, offsetBytes };
  }

  async stream(fragment: Uint8Array, by: ShardTerm | undefined, onWritten: () => void): Promise<FragmentPlace> {
    return { drive: this.index, ...(await this.containers.stream(fragment, by ?? this.#term, onWritten)) };
  }

  read(place: FragmentPlace, offsetBytes: number, target: Uint8Array, isBackground = false): Promise<void> {
    return this.containers.read(place, offsetBytes, target, isBackground);
  }

  free(place: FragmentPlace, sizeBytes: number, by?: ShardTerm): Promise<void> {
    return this.containers.free(place, sizeBytes, by ?? this.#term);
  }

  oldContainers(by?: ShardTerm, begin?: number): Promise<readonly number[]> {
    return this.containers.listOld(by, begin);
  }

  seal(lineage: number, by: ShardTerm): Promise<Unswept> {
    return this.containers.seal(lineage, by);
  }

  strays(container: number, used: Bounds, by: ShardTerm): Promise<readonly number[] | null> {
    return this.containers.strays(container, used, by);
  }

  markSwept(mark: SweepMark, by: ShardTerm): Promise<void> {
    return this.containers.markSwept(mark, by);
  }

  trim(container: number, usedBytes: number, by?: ShardTerm): Promise<void> {
    return this.containers.trim(container, usedBytes, by ?? this.#term);
  }
}

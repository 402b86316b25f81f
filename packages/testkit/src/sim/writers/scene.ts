/** A scene is one kind of work that all mounts do at once, in new directories. */
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import type { Input, Output } from "./cell-model.ts";
import type { Writer } from "./writer.ts";

export interface Stage {
  readonly sim: Simulation;
  readonly random: SimRandom;
  /** It has the directories a, b and c, and the empty file a/file. */
  readonly top: string;
  readonly writerCount: number;
  readonly hasVictim: boolean;
}

/** A file, as a snapshot or an onlooker finds it. */
export interface Viewed {
  readonly mode: number;
  read(offsetBytes: number, lengthBytes: number): Promise<Buffer>;
}

/** A query for these two. A snapshot answers it at some moment while it is being made. */
export interface Probe {
  readonly input: Input;
  readonly path: string;
  /** Null says nothing. */
  outputOf(file: Viewed | null): Promise<Output | null>;
}

export interface Scene {
  readonly name: string;
  /** Late changes of the victim may meet those of others. */
  readonly mayConflict: boolean;
  /** Of a quota on its top. Default: none, or one that is far away. */
  readonly limits?: { readonly bytes: number; readonly inodes: number };
  step(writer: Writer): Promise<unknown>;
  /** After the last step of this writer. */
  leave?(writer: Writer): Promise<unknown>;
  /** Looks at everything, while nobody changes anything. */
  review(writer: Writer): Promise<void>;
  probes?(): Probe[];
}

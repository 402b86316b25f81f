/**
 * The numbers of the containers of one drive. None is used twice.
 *
 *   DRIVE/containers-below-257   empty; all containers that the drive ever had have lower numbers
 *
 * A list of the containers cannot tell that: a repair of the drive's file system can drop the
 * newest ones. Segments still name places there, and to free one would destroy a newer fragment.
 * The bound is a name, so a crash cannot tear it, and it needs no block of a full drive.
 */
import { openPlain } from "../device/io.ts";
import type { Io } from "../device/io.ts";
import { containerName, nullIfMissing, sizesOf } from "./container-files.ts";
import { sweepMarkIn } from "./sweep-mark.ts";

/** The bound rises by so many numbers at once. A restart skips the rest of them. */
const reservedCount = 256;

export async function listContainers(io: Io, directory: string): Promise<number[]> {
  return numbersIn(await io.list(directory), /^c(\d{8,15})\.cfs$/);
}

function numbersIn(names: readonly string[], pattern: RegExp): number[] {
  const found = names.flatMap((name) => pattern.exec(name)?.[1] ?? []);
  return found.map(Number).toSorted((one, other) => one - other);
}

export class ContainerNumbers {
  readonly #io: Io;
  readonly #drive: string;
  /** As it is on the drive; 0 if the drive has none. */
  #bound: number;
  #next: number;

  private constructor(io: Io, drive: string, bound: number, next: number) {
    this.#io = io;
    this.#drive = drive;
    this.#bound = bound;
    this.#next = next;
  }

  /** `names` are those in `drive`. */
  static async open(io: Io, drive: string, names: readonly string[], nextMin: number): Promise<ContainerNumbers> {
    const bound = numbersIn(names, /^containers-below-([1-9]\d{0,14})$/).at(-1) ?? 0;
    // Releases before 0.4.0 make containers without a look at the bound, but cannot follow a mark.
    const isBoundRight =
      (sweepMarkIn(names)?.below ?? Infinity) <= bound && (await sizesOf(io, `${drive}/segments/${containerName(bound)}`)) === null;
    const newest = isBoundRight ? 0 : ((await listContainers(io, `${drive}/segments`)).at(-1) ?? 0);
    return new ContainerNumbers(io, drive, bound, Math.max(nextMin, bound, newest + 1));
  }

  get next(): number {
    return this.#next;
  }

  take(): number {
    return this.#next++;
  }

  /** Must resolve before a container with a taken number holds data. One call at a time. */
  async sync(): Promise<void> {
    if (this.#next <= this.#bound) return;
    const bound = this.#next - 1 + reservedCount;
    await this.#io.close(await this.#io.open(this.#pathOf(bound), { ...openPlain, create: true }));
    await this.#io.syncDirectory(this.#drive);
    const before = this.#bound;
    this.#bound = bound;
    if (before === 0) return;
    await this.#io.unlink(this.#pathOf(before)).catch(nullIfMissing);
  }

  #pathOf(bound: number): string {
    return `${this.#drive}/containers-below-${bound}`;
  }
}

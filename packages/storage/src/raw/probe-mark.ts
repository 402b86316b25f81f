/**
 * Lets the folder of a drive tell its device from an old copy, such as a clone or a snapshot.
 *
 *   DRIVE/device-probed-COUNT   empty; the device has had at least so many probes
 *
 * Each probe writes its count to the device (medium.ts). Invariant: the folder gets a count only
 * when the device has a higher one on stable storage. So a mark may always be lost, and needs no
 * sync.
 */
import { CfsError } from "@cfs/core";
import { openPlain } from "../device/io.ts";
import type { Io } from "../device/io.ts";
import { nullIfMissing } from "../segment/container-files.ts";

const pattern = /^device-probed-([1-9]\d{0,14})$/;

export class ProbeMark {
  /** 0 without a mark. */
  count: number;
  readonly #io: Io;
  readonly #folder: string;

  private constructor(io: Io, folder: string, count: number) {
    this.#io = io;
    this.#folder = folder;
    this.count = count;
  }

  static async open(io: Io, folder: string): Promise<ProbeMark> {
    const names = (await io.list(folder).catch(nullIfMissing)) ?? [];
    return new ProbeMark(io, folder, Math.max(0, ...names.map((name) => Number(pattern.exec(name)?.[1] ?? 0))));
  }

  #pathOf(count: number): string {
    return `${this.#folder}/device-probed-${count}`;
  }

  get path(): string {
    return this.#pathOf(this.count);
  }

  /** One call at a time. The probe of the folder reports its faults, so this does not. */
  async set(count: number): Promise<void> {
    const [io, path] = [this.#io, this.#pathOf(count)];
    try {
      const isMoved = this.count > 0 && (await io.rename(this.path, path).catch(nullIfMissing)) !== null;
      if (!isMoved) await io.close(await io.open(path, { ...openPlain, create: true }));
      this.count = count;
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
    }
  }
}

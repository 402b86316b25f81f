/** Remembers the last writes to each journal of a server, and damages them while it is off. */
import { openPlain } from "@cfs/storage";
import type { Io, IoFile } from "@cfs/storage";
import type { SimRandom } from "../engine/sim-random.ts";

export const damages = ["flipped", "zeroed", "lost", "misplaced"] as const;
export type Damage = (typeof damages)[number];

interface Write {
  readonly path: string;
  readonly offsetBytes: number;
  readonly sizeBytes: number;
}

const journalFile = /^(.*)\/journal\/\d+\.log$/;
const keptWrites = 16;
const blockBytes = 4096;

export class JournalEnds {
  /** By the directory of the drive, oldest first. */
  readonly #writes = new Map<string, Write[]>();

  /** The directories of the drives. */
  get drives(): string[] {
    return [...this.#writes.keys()].toSorted();
  }

  watch(io: Io): Io {
    const [write, rename] = [io.write.bind(io), io.rename.bind(io)];
    // A spare gets the name of a journal file while it is open.
    const names = new Map<string, string>();
    io.rename = (from, to) => rename(from, to).then(() => void names.set(from, to));
    io.write = (file: IoFile, views, offsetBytes) => {
      const path = file.path.match(journalFile) ? file.path : (names.get(file.path) ?? "");
      const drive = journalFile.exec(path)?.[1];
      if (drive !== undefined && views[0]?.subarray(0, 64).some((byte) => byte !== 0) === true) {
        const sizeBytes = views.reduce((sum, { length }) => sum + length, 0);
        this.#writes.set(drive, [...(this.#writes.get(drive) ?? []), { path, offsetBytes, sizeBytes }].slice(-keptWrites));
      }
      return write(file, views, offsetBytes);
    };
    return io;
  }

  /** Hits the last `count` writes: acknowledged entries and votes, and what was in flight. */
  async damage(io: Io, drive: string, how: Damage, count: number, random: SimRandom): Promise<void> {
    const names = await io.list(`${drive}/journal`);
    for (const { path, offsetBytes, sizeBytes } of this.#writes.get(drive)?.slice(-count) ?? []) {
      if (!names.some((name) => path.endsWith(`/${name}`))) continue;
      const [file, bytes] = [await io.open(path, openPlain), new Uint8Array(sizeBytes)];
      // The drive returns an earlier part of the file, or nothing of the write.
      if (how !== "lost")
        await io.read(file, bytes, how === "misplaced" ? random.below(offsetBytes / blockBytes + 1) * blockBytes : offsetBytes);
      const at = random.below(Math.min(sizeBytes, 200));
      if (how === "flipped") bytes[at] = (bytes[at] as number) ^ (1 << random.below(8));
      if (how === "zeroed") bytes.fill(0, 0, blockBytes);
      await io.write(file, [bytes], offsetBytes);
      await io.syncData(file);
      await io.close(file);
    }
  }
}

/** What a bad drive can do to the files of a journal, between a power cut and the next start. */
import type { Random } from "@cfs/core";
import type { Io } from "@cfs/storage";

const blockBytes = 4096;
const plain = { direct: false, dataSync: true, create: true, exclusive: false, readOnly: false };

export class JournalFaults {
  readonly #io: Io;
  readonly #random: Random;
  /** By drive: each file as an earlier strike has found it. */
  readonly #earlier = new Map<string, Map<string, Buffer>>();

  constructor(io: Io, random: Random) {
    this.#io = io;
    this.#random = random;
  }

  #below(count: number): number {
    return Math.floor(this.#random.next() * count);
  }

  /** Damages about half of the files of the drive, and brings back some that were deleted. */
  async strike(drivePath: string): Promise<void> {
    const directory = `${drivePath}/journal`;
    const files = new Map<string, Buffer>();
    for (const name of await this.#io.list(directory).catch(() => [])) files.set(name, await this.#read(`${directory}/${name}`));
    if (files.size === 0) return;
    const earlier = this.#earlier.get(drivePath) ?? new Map<string, Buffer>();
    const all = [...files.values(), ...earlier.values()];
    for (const [name, bytes] of files) {
      if (this.#below(2) === 0) continue;
      await this.#io.unlink(`${directory}/${name}`);
      if (this.#below(8) > 0) await this.#write(`${directory}/${name}`, this.#damaged(Buffer.from(bytes), all));
    }
    for (const [name, bytes] of earlier) if (this.#below(6) === 0) await this.#write(`${directory}/${name}`, bytes);
    await this.#io.syncDirectory(directory);
    this.#earlier.set(drivePath, new Map([...earlier, ...files]));
  }

  /** It aims at the header, the first frame and the last frames. */
  #damaged(bytes: Buffer, others: readonly Buffer[]): Buffer {
    const lastBlock = Math.max(0, Math.floor(bytes.findLastIndex((byte) => byte !== 0) / blockBytes));
    const block = [0, 1, lastBlock, Math.max(0, lastBlock - 1), this.#below(lastBlock + 1)][this.#below(5)] as number;
    const rest = bytes.subarray(block * blockBytes);
    const other = others[this.#below(others.length)] as Buffer;
    const kinds = [
      () => void (rest.length > 0 && rest.writeUInt8(rest.readUInt8(this.#below(200)) ^ (1 << this.#below(8)), this.#below(200))),
      () => void rest.subarray(0, 512 << this.#below(5)).fill(0),
      () => void this.#random.bytes(rest.subarray(0, 512 << this.#below(8))),
      () => void rest.fill(0),
      () => void other.subarray(block * blockBytes, (block + 1) * blockBytes).copy(rest),
      () => void other.subarray(this.#below(4) * blockBytes).copy(rest),
    ];
    const kind = kinds[this.#below(kinds.length + 1)];
    kind?.();
    return kind === undefined ? bytes.subarray(0, block * blockBytes) : bytes;
  }

  async #read(path: string): Promise<Buffer> {
    const file = await this.#io.open(path, plain);
    const bytes = Buffer.alloc(file.sizeBytes);
    if (bytes.length > 0) await this.#io.read(file, bytes, 0);
    await this.#io.close(file);
    return bytes;
  }

  async #write(path: string, bytes: Buffer): Promise<void> {
    const file = await this.#io.open(path, plain);
    if (bytes.length > 0) await this.#io.write(file, [bytes], 0);
    await this.#io.close(file);
  }
}

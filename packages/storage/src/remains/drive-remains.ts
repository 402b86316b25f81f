/**
 * The journal files and containers of a drive that may be failing, or mounted read-only.
 *
 * Invariants: files are opened only for reading, and no lock is taken. A block that cannot be read
 * gives zeros, so each reader must verify a checksum.
 */
import { open, readdir, stat } from "node:fs/promises";
import { CfsError, RecentMap } from "@cfs/core";
import type { SectorCipher } from "@cfs/native";
import { blockBytes } from "../device/io.ts";
import type { DriveIdentity } from "../device/identity.ts";
import type { DriveCipher } from "../encryption/drive-cipher.ts";
import type { DriveKeys } from "../encryption/drive-keys.ts";
import { unconvertedName } from "../encryption/unconverted-files.ts";
import { machineDevices } from "../raw/block-devices.ts";
import { claimIn, findDevice } from "../raw/device-search.ts";
import { containerName } from "../segment/container-files.ts";
import { DeviceRemains } from "./device-remains.ts";
import type { StoredBytes } from "./device-remains.ts";

export interface RemainingFile {
  readonly sizeBytes: number;
  /** Decrypted. Both numbers are multiples of 4096. */
  read(offsetBytes: number, lengthBytes: number): Promise<Buffer>;
}

interface ContainerFolder {
  readonly path: string;
  readonly cipher: SectorCipher | undefined;
}

const containersCached = 1_024;

function decrypted(stored: StoredBytes, cipher: SectorCipher | undefined, number: number): RemainingFile {
  const read = async (offsetBytes: number, lengthBytes: number): Promise<Buffer> => {
    const bytes = await stored.read(offsetBytes, lengthBytes);
    await cipher?.decrypt(bytes, number, offsetBytes);
    return bytes;
  };
  return { sizeBytes: stored.sizeBytes, read };
}

export class DriveRemains {
  readonly path: string;
  /** Null if it is lost. Then the drive counts as plain. */
  readonly identity: DriveIdentity | null;
  /** By number. */
  readonly journal: Map<number, RemainingFile> = new Map();
  readonly states: { readonly directory: string; readonly key: Buffer | undefined }[] = [];
  /** The first error of the drive. */
  failure: string | null = null;
  /** The first that has a container counts. A drive has too many to keep them all in memory. */
  readonly #folders: ContainerFolder[] = [];
  /** If the drive has a raw device, that has the containers of all these folders. */
  #device: DeviceRemains | null = null;
  readonly #containers = new RecentMap<number, Promise<RemainingFile | null>>(containersCached);

  private constructor(path: string, identity: DriveIdentity | null) {
    this.path = path;
    this.identity = identity;
  }

  /** A journal or a state in the folder `earlier` takes the place of the current one. */
  static async open(keys: DriveKeys, path: string, identity: DriveIdentity | null, earlier?: string): Promise<DriveRemains> {
    const drive = new DriveRemains(path, identity);
    const cipher = identity?.wraps === undefined ? undefined : keys.unlock(path, identity);
    // While the draft of a conversion exists, nothing is encrypted yet (unconverted-files.ts).
    const draft = `${unconvertedName}.new`;
    const names = await drive.#namesIn(path);
    await drive.#find(path, names.includes(draft) ? undefined : cipher, earlier);
    await drive.#findDevice(names);
    for (const name of [draft, unconvertedName]) await drive.#find(`${path}/${name}`, undefined);
    return drive;
  }

  async #findDevice(names: readonly string[]): Promise<void> {
    const name = this.identity === null ? names.map(claimIn).find((claim) => claim !== null) : this.identity.device;
    if (name === undefined) return;
    try {
      const { device, label } = await findDevice(machineDevices, name, this.path);
      this.#device = await DeviceRemains.open(this.#bytesOf(device.path, device.sizeBytes), label);
    } catch (reason) {
      this.failure ??= CfsError.from(reason).text;
    }
  }

  get journalBytes(): number {
    return [...this.journal.values()].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  /** Null if the drive does not have it. */
  container(number: number): Promise<RemainingFile | null> {
    return this.#containers.get(number) ?? this.#containers.set(number, this.#findContainer(number));
  }

  async #findContainer(number: number): Promise<RemainingFile | null> {
    for (const { path, cipher } of this.#folders) {
      const stored = await this.#device?.container(number, cipher !== undefined);
      const file = stored ? decrypted(stored, cipher, number) : await this.#file(`${path}/${containerName(number)}`, cipher, number);
      if (file.sizeBytes > 0) return file;
    }
    return null;
  }

  async *allContainers(): AsyncGenerator<{ readonly container: number; readonly file: RemainingFile }, void, void> {
    const numbers = new Set(this.#folders.flatMap(({ cipher }) => this.#device?.list(cipher !== undefined) ?? []));
    for (const { path } of this.#folders)
      for (const name of await this.#namesIn(path)) if (/^c\d+\.cfs$/.test(name)) numbers.add(Number(name.slice(1, -4)));
    for (const container of numbers) {
      const file = await this.container(container);
      if (file !== null) yield { container, file };
    }
  }

  #failed(reason: unknown): null {
    const { code, message } = reason as NodeJS.ErrnoException;
    if (code !== "ENOENT") this.failure ??= message;
    return null;
  }

  async #namesIn(folder: string): Promise<string[]> {
    return (await readdir(folder).catch((reason: unknown) => this.#failed(reason))) ?? [];
  }

  async #find(top: string, cipher: DriveCipher | undefined, earlier = top): Promise<void> {
    const moved = await this.#namesIn(earlier);
    const placeOf = (name: string): string => `${moved.includes(name) ? earlier : top}/${name}`;
    const [journal, state] = [placeOf("journal"), placeOf("state")];
    for (const name of await this.#namesIn(journal))
      if (/^\d+\.log$/.test(name)) this.journal.set(Number(name.slice(0, -4)), await this.#file(`${journal}/${name}`, cipher?.journal, 0));
    this.#folders.unshift({ path: `${top}/segments`, cipher: cipher?.containers });
    for (const directory of [`${state}/kv`, `${state}/kv-before-start`])
      if ((await this.#namesIn(directory)).length > 0) this.states.push({ directory, key: cipher?.stateKey });
  }

  async #file(path: string, cipher: SectorCipher | undefined, number: number): Promise<RemainingFile> {
    const sizeBytes = (await stat(path).catch((reason: unknown) => this.#failed(reason)))?.size ?? 0;
    return decrypted(this.#bytesOf(path, sizeBytes), cipher, number);
  }

  #bytesOf(path: string, sizeBytes: number): StoredBytes {
    const read = async (offsetBytes: number, lengthBytes: number): Promise<Buffer> => {
      const bytes = Buffer.alloc(lengthBytes);
      await using file = await open(path, "r").catch((reason: unknown) => this.#failed(reason));
      // One bad sector must not hide its neighbours, so an error makes the steps small.
      for (let at = 0, stepBytes = lengthBytes; file !== null && at < Math.min(lengthBytes, sizeBytes - offsetBytes);) {
        const count = Math.min(stepBytes, lengthBytes - at);
        const result = await file.read(bytes, at, count, offsetBytes + at).catch((reason: unknown) => this.#failed(reason));
        if (result === null && stepBytes > blockBytes) stepBytes = blockBytes;
        else at += result?.bytesRead || count;
      }
      return bytes;
    };
    return { sizeBytes, read };
  }
}

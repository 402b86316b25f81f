/**
 * A filter over any Io that keeps the containers of some drives on raw devices. They seem to lie in
 * their usual folder. All other files pass.
 *
 * Invariant: a container of such a drive never lands in its folder, also when the device is gone.
 */
import { CfsError, waitAtMost } from "@cfs/core";
import type { ContainerCipher, HeldFragment } from "@cfs/native";
import type { BufferPool } from "../device/buffer-pool.ts";
import type { AttachedDevice, Devices } from "../device/devices.ts";
import type { DeviceName } from "../device/identity.ts";
import { writeHeld } from "../device/io.ts";
import type { Io, IoFile, IoKind, OpenOptions } from "../device/io.ts";
import { containerName } from "../segment/container-files.ts";
import { machineDevices } from "./block-devices.ts";
import type { BlockDevices } from "./block-devices.ts";
import { DeviceFile } from "./device-file.ts";
import { checkDevice, formatDevice } from "./new-device.ts";
import { RawDevice } from "./raw-device.ts";
import type { RawDeviceParts } from "./raw-device.ts";
import { containersIn, keyOf } from "./area-format.ts";

export interface DeviceIoParts extends Omit<RawDeviceParts, "host"> {
  /** Default: those of this machine. */
  readonly host?: BlockDevices;
  /** For tests with many small areas. */
  readonly shareBlocks?: number;
}

interface Attachment {
  readonly id: string;
  readonly device: RawDevice;
  readonly files: Set<DeviceFile>;
  /** Opens and unlinks. */
  readonly requests: Set<Promise<unknown>>;
  closed: Promise<void> | null;
}

/** The folder of the containers of a drive, and the name in it. */
interface Place {
  readonly attachment: Attachment;
  readonly isEncrypted: boolean;
  /** Null for the folder itself. */
  readonly key: number | null;
}

/** `unconverted` has the containers from before the key of a drive (unconverted-files.ts). */
const placePattern = /^(.*)\/segments(?:\/\.|\/c(\d{8,15})\.cfs)?$/s;
const asideEnd = "/unconverted";
const closeWaitMs = 5_000;

export class DeviceIo implements Io {
  readonly kind: IoKind;
  readonly pool: BufferPool;
  readonly devices: Devices;
  readonly #io: Io;
  readonly #parts: RawDeviceParts;
  /** By the folder of the drive. One that is closed stays until the folder is opened again. */
  readonly #attachments = new Map<string, Attachment>();
  readonly #closings = new Set<Promise<void>>();
  #isClosed = false;

  constructor({ host = machineDevices, ...others }: DeviceIoParts) {
    const parts = { ...others, host };
    this.kind = parts.io.kind;
    this.pool = parts.io.pool;
    this.#io = parts.io;
    this.#parts = parts;
    this.devices = {
      check: async (folder, wish) => (await checkDevice(parts, folder, wish)).number,
      format: (folder, wish, ids) => formatDevice(parts, folder, wish, ids),
      attach: (folder, name, isEncrypted) => this.#attach(folder, name, isEncrypted),
    };
  }

  get description(): string {
    return this.#io.description;
  }

  async #attach(folder: string, name: DeviceName | undefined, isEncrypted: boolean): Promise<AttachedDevice | null> {
    const before = this.#attachments.get(folder);
    if (before?.closed === null) throw new CfsError("BUSY", `${folder} is open already`);
    if (name === undefined) {
      this.#attachments.delete(folder);
      return null;
    }
    // Another device need not wait for one that hangs.
    if (before?.id === name.id) await this.#mustHaveEnded(before.closed, folder);
    const device = await RawDevice.open(this.#parts, folder, name, isEncrypted);
    const attachment: Attachment = { id: name.id, device, files: new Set(), requests: new Set(), closed: null };
    // An attempt that hung may end after another one has taken the folder.
    if (this.#isClosed || this.#attachments.get(folder) !== before) {
      await device.close();
      throw new CfsError("BAD_HANDLE", `${folder} was closed while its device was opened`);
    }
    this.#attachments.set(folder, attachment);
    return {
      get facts() {
        return device.facts;
      },
      probe: () => this.#inUse(attachment, folder, () => device.probe()),
      sign: () => this.#inUse(attachment, folder, () => device.labels.sign()),
      close: () => this.#detach(attachment),
    };
  }

  /** Each look at a device that hangs would take a thread for good. */
  async #mustHaveEnded(closed: Promise<void>, folder: string): Promise<void> {
    await waitAtMost(this.#parts.clock, closeWaitMs, closed);
    if (this.#closings.has(closed)) throw new CfsError("NO_DEVICE", `the device of ${folder} has not answered earlier requests`);
  }

  #detach(attachment: Attachment): void {
    if (attachment.closed !== null) return;
    const close = async (): Promise<void> => {
      await Promise.allSettled(attachment.requests);
      await Promise.all([...attachment.files].map((file) => file.close()));
      // Nothing is left to lose on a device that has failed.
      await attachment.device.close().catch((reason: unknown) => void CfsError.from(reason));
    };
    const closed: Promise<void> = close().finally(() => this.#closings.delete(closed));
    attachment.closed = closed;
    this.#closings.add(closed);
  }

  async #inUse<T>({ closed, requests }: Attachment, what: string, work: () => Promise<T>): Promise<T> {
    if (closed !== null) throw new CfsError(this.#isClosed ? "BAD_HANDLE" : "NO_DEVICE", `${what}: the device of this drive is closed`);
    const request = work();
    requests.add(request);
    return request.finally(() => requests.delete(request));
  }

  #placeOf(path: string): Place | null {
    if (this.#attachments.size === 0) return null;
    const [, top = "", container] = placePattern.exec(path) ?? [];
    const own = this.#attachments.get(top);
    const attachment = own ?? (top.endsWith(asideEnd) ? this.#attachments.get(top.slice(0, -asideEnd.length)) : undefined);
    if (attachment === undefined) return null;
    const isEncrypted = own?.device.isEncrypted === true;
    return { attachment, isEncrypted, key: container === undefined ? null : keyOf(Number(container), isEncrypted) };
  }

  open(path: string, options: OpenOptions): Promise<IoFile> {
    const place = this.#placeOf(path);
    if (place === null) return this.#io.open(path, options);
    const [{ attachment, key }, what] = [place, `open ${path}`];
    return this.#inUse(attachment, what, async () => {
      const { device, files } = attachment;
      const container = key === null ? null : await device.containers.open(key, options, what);
      const file = new DeviceFile({ device, container, onClosed: (closed) => files.delete(closed) }, path, options);
      files.add(file);
      return file;
    });
  }

  read(file: IoFile, target: Uint8Array, offsetBytes: number): Promise<number> {
    return file instanceof DeviceFile ? file.read(target, offsetBytes) : this.#io.read(file, target, offsetBytes);
  }

  write(file: IoFile, views: readonly Uint8Array[], offsetBytes: number): Promise<void> {
    return file instanceof DeviceFile ? file.write(views, offsetBytes) : this.#io.write(file, views, offsetBytes);
  }

  writeHeld(file: IoFile, fragments: readonly HeldFragment[], offsetBytes: number, encryption?: ContainerCipher): Promise<void> {
    if (file instanceof DeviceFile) return file.writeHeld(fragments, offsetBytes, encryption);
    return writeHeld(this.#io, file, fragments, offsetBytes, encryption);
  }

  syncData(file: IoFile): Promise<void> {
    return file instanceof DeviceFile ? file.syncData() : this.#io.syncData(file);
  }

  allocate(file: IoFile, offsetBytes: number, lengthBytes: number): Promise<void> {
    return file instanceof DeviceFile
      ? file.change("allocate", offsetBytes, lengthBytes)
      : this.#io.allocate(file, offsetBytes, lengthBytes);
  }

  punch(file: IoFile, offsetBytes: number, lengthBytes: number): Promise<void> {
    return file instanceof DeviceFile ? file.change("punch", offsetBytes, lengthBytes) : this.#io.punch(file, offsetBytes, lengthBytes);
  }

  truncate(file: IoFile, sizeBytes: number): Promise<void> {
    return file instanceof DeviceFile ? file.truncate(sizeBytes) : this.#io.truncate(file, sizeBytes);
  }

  close(file: IoFile): Promise<void> {
    if (!(file instanceof DeviceFile)) return this.#io.close(file);
    return file.isOpen ? file.close() : Promise.reject(new CfsError("BAD_HANDLE", `close ${file.path}: the file is closed`));
  }

  unlink(path: string): Promise<void> {
    const { attachment, key = null } = this.#placeOf(path) ?? {};
    if (attachment === undefined || key === null) return this.#io.unlink(path);
    const [{ containers }, what] = [attachment.device, `unlink ${path}`];
    return this.#inUse(attachment, what, async () => {
      const container = await containers.open(key, { create: false, exclusive: false }, what);
      await containers.unlink(container, what).finally(() => containers.close(container));
    });
  }

  /** Containers keep their numbers. */
  async rename(from: string, to: string): Promise<void> {
    // The folder has no container that could be the source.
    if ((this.#placeOf(to)?.key ?? null) !== null)
      throw new CfsError("CROSS_DEVICE", `rename ${from} to ${to}: that is a container on a device`);
    await this.#io.rename(from, to);
  }

  list(path: string): Promise<string[]> {
    const place = this.#placeOf(path);
    if (place === null || place.key !== null) return this.#io.list(path);
    return this.#inUse(place.attachment, `list ${path}`, async () => {
      const containers = containersIn(place.attachment.device.space.tables.index.keys(), place.isEncrypted);
      return [...containers.map(containerName), ...(await this.#io.list(path))].sort();
    });
  }

  makeDirectory(path: string): Promise<void> {
    return this.#io.makeDirectory(path);
  }

  syncDirectory(path: string): Promise<void> {
    const place = this.#placeOf(path);
    if (place === null || place.key !== null) return this.#io.syncDirectory(path);
    return this.#inUse(place.attachment, `sync directory ${path}`, async () => {
      await place.attachment.device.space.tables.allStored("both");
      await this.#io.syncDirectory(path);
    });
  }

  async freeBytes(path: string): Promise<number> {
    const place = this.#placeOf(path);
    return place === null || place.key !== null ? this.#io.freeBytes(path) : place.attachment.device.facts.freeBytes;
  }

  async shutDown(): Promise<void> {
    this.#isClosed = true;
    for (const attachment of this.#attachments.values()) this.#detach(attachment);
    await Promise.all(this.#closings);
    await this.#io.shutDown();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.shutDown();
  }
}

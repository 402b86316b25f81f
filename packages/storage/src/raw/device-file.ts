/**
 * An open container on a raw device, or their folder, with the rules of the port `Io`.
 *
 * Whatever the options say, its requests are those of a direct file: whole blocks, in memory of the
 * pool.
 */
import { allEnded, assert, CfsError } from "@cfs/core";
import { isPageMemory } from "@cfs/native";
import type { ContainerCipher, HeldFragment } from "@cfs/native";
import { blockBytes, lengthOf, writeHeld } from "../device/io.ts";
import type { Borrower, IoFile, OpenOptions } from "../device/io.ts";
import { cutViews } from "../segment/stored-range.ts";
import type { Container } from "./device-containers.ts";
import type { Piece } from "./extents.ts";
import type { RawDevice } from "./raw-device.ts";

export interface DeviceFileParts {
  readonly device: RawDevice;
  /** Null for the folder. */
  readonly container: Container | null;
  readonly onClosed: (file: DeviceFile) => void;
}

export class DeviceFile implements IoFile {
  readonly path: string;
  readonly sizeBytes: number;
  readonly allocatedBytes: number;
  readonly options: OpenOptions;
  readonly #parts: DeviceFileParts;
  #requestCount = 0;
  #onIdle: (() => void) | null = null;
  #recall: (() => Promise<void>) | null = null;
  #closed: Promise<void> | null = null;

  constructor(parts: DeviceFileParts, path: string, options: OpenOptions) {
    this.#parts = parts;
    this.path = path;
    this.options = options;
    this.sizeBytes = (parts.container?.sizeBlocks ?? 0) * blockBytes;
    this.allocatedBytes = parts.container?.allocatedBytes ?? 0;
  }

  lend(borrow: Borrower): void {
    if (this.#parts.container !== null || this.#closed !== null || this.#recall !== null) return;
    const lent = this.#parts.device.forThreads();
    if (lent !== null) this.#recall = borrow(lent.fd, undefined, lent.maps);
  }

  async #run<T>(
    operation: string,
    offsetBytes: number,
    lengthBytes: number,
    work: (container: Container, what: string) => Promise<T>,
  ): Promise<T> {
    const [{ container }, what] = [this.#parts, `${operation} ${this.path} at ${offsetBytes}, ${lengthBytes} bytes`];
    assert(container !== null, "a folder has no bytes");
    assert(Number.isSafeInteger(offsetBytes + lengthBytes) && offsetBytes >= 0 && lengthBytes >= 0, "a range is made of safe integers");
    if (this.#closed !== null) throw new CfsError("BAD_HANDLE", `${what}: the file is closed`);
    if (this.options.readOnly && operation !== "read" && operation !== "syncData")
      throw new CfsError(operation === "truncate" ? "INVALID" : "BAD_HANDLE", `${what}: the file is open for reading only`);
    this.#requestCount++;
    try {
      return await work(container, what);
    } finally {
      if (--this.#requestCount === 0) this.#onIdle?.();
    }
  }

  get #lane(): IoFile {
    return this.#parts.device.medium.lanes[this.options.lifetime === "oldData" ? "oldData" : "newData"].file;
  }

  #mustBeDirect(views: readonly Uint8Array[], offsetBytes: number): void {
    assert(offsetBytes % blockBytes === 0, "a direct request begins at a block");
    for (const { buffer, byteOffset, length } of views) {
      if (length === 0) continue;
      assert(buffer === this.#parts.device.medium.io.pool.memory || isPageMemory(buffer), "a view of a direct request lies in the pool");
      assert(byteOffset % blockBytes === 0 && length % blockBytes === 0, "a view of a direct request is made of whole blocks");
    }
  }

  read(target: Uint8Array, offsetBytes: number): Promise<number> {
    const { device } = this.#parts;
    return this.#run("read", offsetBytes, target.length, (container) => {
      this.#mustBeDirect([target], offsetBytes);
      device.showToThreads(container);
      return device.containers.read(container, target, offsetBytes / blockBytes);
    });
  }

  write(views: readonly Uint8Array[], offsetBytes: number): Promise<void> {
    const { medium } = this.#parts.device;
    const writeOne = ({ logical, block, count }: Piece): Promise<void> =>
      medium.io.write(this.#lane, cutViews(views, logical * blockBytes - offsetBytes, count * blockBytes), block * blockBytes);
    return this.#write(views, offsetBytes, lengthOf(views), (pieces) => allEnded(pieces.map(writeOne)));
  }

  writeHeld(fragments: readonly HeldFragment[], offsetBytes: number, encryption?: ContainerCipher): Promise<void> {
    const { medium } = this.#parts.device;
    return this.#write([], offsetBytes, lengthOf(fragments), (pieces) => {
      const places = pieces.flatMap(({ block, count }) => [block * blockBytes, count * blockBytes]);
      return writeHeld(medium.io, this.#lane, fragments, offsetBytes, encryption, places);
    });
  }

  #write(views: readonly Uint8Array[], offsetBytes: number, lengthBytes: number, move: (pieces: Piece[]) => Promise<void>): Promise<void> {
    const { containers } = this.#parts.device;
    return this.#run("write", offsetBytes, lengthBytes, async (container, what) => {
      if (lengthBytes === 0) return;
      this.#mustBeDirect(views, offsetBytes);
      await containers.write(container, offsetBytes / blockBytes, (offsetBytes + lengthBytes) / blockBytes, what, move);
      if (this.options.dataSync) await containers.sync(container);
    });
  }

  syncData(): Promise<void> {
    return this.#run("syncData", 0, 0, (container) => this.#parts.device.containers.sync(container));
  }

  change(operation: "allocate" | "punch", offsetBytes: number, lengthBytes: number): Promise<void> {
    const { containers } = this.#parts.device;
    return this.#run(operation, offsetBytes, lengthBytes, async (container, what) => {
      if (lengthBytes === 0) throw new CfsError("INVALID", `${what}: an empty range`);
      const [begin, end] = [blocksOf(offsetBytes, what), blocksOf(offsetBytes + lengthBytes, what)];
      await (operation === "punch" ? containers.punch(container, begin, end) : containers.allocate(container, begin, end, what));
      if (this.options.dataSync) await containers.sync(container);
    });
  }

  truncate(sizeBytes: number): Promise<void> {
    const { containers } = this.#parts.device;
    return this.#run("truncate", sizeBytes, 0, (container, what) => containers.truncate(container, blocksOf(sizeBytes, what), what));
  }

  get isOpen(): boolean {
    return this.#closed === null;
  }

  /** It waits for the requests, and for the drive threads. */
  close(): Promise<void> {
    const { device, container, onClosed } = this.#parts;
    return (this.#closed ??= (async () => {
      await this.#recall?.();
      if (this.#requestCount > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
      if (container !== null) device.containers.close(container);
      onClosed(this);
    })());
  }
}

/** Other servers name these ranges, so a wrong one is no defect of this one. */
function blocksOf(bytes: number, what: string): number {
  if (bytes % blockBytes !== 0) throw new CfsError("INVALID", `${what}: a container on a device changes by whole blocks`);
  return bytes / blockBytes;
}

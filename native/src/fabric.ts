/**
 * Endpoints of libfabric (crates/fabric). A source offers payloads, and a reader fetches them.
 *
 * Invariant: an endpoint keeps every buffer alive that native code still uses. After an error its
 * owner must close it.
 */
import { CfsError } from "@cfs/core";
import { loadAddon } from "./binding.ts";

export interface FabricOptions {
  /** The name in libfabric, such as "verbs;ofi_rxm". */
  readonly provider: string;
  /** The own address in the provider's notation. If it is empty, the provider chooses. */
  readonly node: string;
  /** 32 bytes for AES-GCM, which no other source uses. It is empty for payloads in clear. */
  readonly key: Uint8Array;
  /** The memory that the peer may read. It is 0 for a reader. */
  readonly windowBytes: number;
}

interface FabricBinding {
  isWatched(): boolean;
  address(): Buffer;
  connect(address: Uint8Array): void;
  offer(views: readonly Uint8Array[], isLent: boolean, isVerified: boolean, output: Uint8Array): number;
  retire(): void;
  fetch(offer: Uint8Array, target: Uint8Array): void;
  progress(): number;
  close(): void;
}

interface Addon {
  fabricLoad(): void;
  readonly FabricBinding: new (options: FabricOptions, onReady: () => void) => FabricBinding;
}

/** libfabric takes these settings only from the environment. Those of the operator go first. */
const settings: Readonly<Record<string, string>> = {
  // A library below libfabric would install signal handlers that write files.
  IPATH_NO_BACKTRACE: "1",
  // A cache would patch the allocator, and keep memory registered after its transfer.
  FI_MR_CACHE_MAX_COUNT: "0",
  FI_MR_CACHE_MONITOR: "disabled",
  // EFA would abort when the process starts another one. It must not use the locks of shm either.
  FI_EFA_FORK_SAFE: "1",
  FI_EFA_ENABLE_SHM_TRANSFER: "0",
  // An endpoint has one peer. Queues for the default of 1,024 are too long for some devices.
  FI_UNIVERSE_SIZE: "4",
  // cfs sends no messages. Their buffers would take tens of megabytes for each endpoint.
  FI_OFI_RXM_BUFFER_SIZE: "256",
  FI_OFI_RXM_MSG_RX_SIZE: "16",
};

const offerBytes: Uint8Array = new Uint8Array(512);

function call<Result>(work: () => Result): Result {
  try {
    return work();
  } catch (cause) {
    throw new CfsError("IO", cause instanceof Error ? cause.message : String(cause), { cause });
  }
}

/** Call it before the process serves anything: the first call blocks for a part of a second. */
export function loadFabric(): void {
  for (const [name, value] of Object.entries(settings)) process.env[name] ??= value;
  call(() => (loadAddon() as Addon).fabricLoad());
}

export class FabricEndpoint {
  readonly address: Buffer;
  /** False: the provider has no descriptor, so `onReady` is never called. */
  readonly isWatched: boolean;
  readonly #binding: FabricBinding;
  readonly #pinned: (readonly Uint8Array[])[] = [];

  /** `onReady` must call `progress`. */
  constructor(options: FabricOptions, onReady: () => void) {
    this.#binding = call(() => new (loadAddon() as Addon).FabricBinding(options, onReady));
    this.address = this.#binding.address();
    this.isWatched = this.#binding.isWatched();
  }

  /** The offers that are not retired, or the fetches that have not finished. */
  get openCount(): number {
    return this.#pinned.length;
  }

  connect(address: Uint8Array): void {
    call(() => this.#binding.connect(address));
  }

  /**
   * Returns the offer, which is valid until the next call, or null if the window is full. With
   * `isLent` the peer reads the views themselves. Those get no checksum with `isVerified`.
   */
  offer(views: readonly Uint8Array[], isLent: boolean, isVerified = false): Uint8Array | null {
    const lengthBytes = call(() => this.#binding.offer(views, isLent, isVerified, offerBytes));
    if (lengthBytes === 0) return null;
    this.#pinned.push(views);
    return offerBytes.subarray(0, lengthBytes);
  }

  /** Ends the oldest offer. */
  retire(): void {
    this.#binding.retire();
    this.#pinned.shift();
  }

  /** `target` is borrowed until `progress` has counted it, or until `close`. */
  fetch(offer: Uint8Array, target: Uint8Array): void {
    call(() => this.#binding.fetch(offer, target));
    this.#pinned.push([target]);
  }

  /** Lets the provider work. Returns how many fetches have finished with the right bytes. */
  progress(): number {
    const count = call(() => this.#binding.progress());
    this.#pinned.splice(0, count);
    return count;
  }

  close(): void {
    this.#binding.close();
    this.#pinned.length = 0;
  }
}

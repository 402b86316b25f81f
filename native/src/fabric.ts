/**
 * Endpoints of libfabric (crates/fabric). A source offers payloads, and a reader fetches them.
 * Each has a thread, which does all work for each byte, and reports it as news.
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

export interface FabricNews {
  /** Those of the next payloads, in their order. */
  readonly offers: readonly Uint8Array[];
  /** So many more fetches have finished with the right bytes. */
  readonly fetchedCount: number;
  /** Of shm: this end leaves the provider alone until `takeTurn`. A reader has the first turn. */
  readonly hasTurnEnded: boolean;
}

interface FabricBinding {
  address(): Buffer;
  connect(address: Uint8Array): void;
  offer(views: readonly Uint8Array[], isLent: boolean, isVerified: boolean): void;
  retire(count: number): void;
  fetch(offer: Uint8Array, target: Uint8Array): void;
  takeTurn(): void;
  takeNews(): FabricNews;
  close(): void;
}

interface Addon {
  fabricLoad(): void;
  readonly FabricBinding: new (options: FabricOptions, onNews: () => void) => FabricBinding;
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
  readonly #binding: FabricBinding;
  readonly #pinned: (readonly Uint8Array[])[] = [];

  /** `onNews` must call `takeNews`. */
  constructor(options: FabricOptions, onNews: () => void) {
    this.#binding = call(() => new (loadAddon() as Addon).FabricBinding(options, onNews));
    this.address = this.#binding.address();
  }

  /** The offers that are not retired, or the fetches that have not finished. */
  get openCount(): number {
    return this.#pinned.length;
  }

  /** Starts the thread. */
  connect(address: Uint8Array): void {
    call(() => this.#binding.connect(address));
  }

  /**
   * The news bring the offer when the window has space. The views are borrowed until it is retired,
   * or until `close`. With `isLent` the peer reads the views themselves. Those get no checksum with
   * `isVerified`.
   */
  offer(views: readonly Uint8Array[], isLent: boolean, isVerified = false): void {
    call(() => this.#binding.offer(views, isLent, isVerified));
    this.#pinned.push([...views]);
  }

  /** Ends the oldest offers. The news must have brought them. */
  retire(count: number): void {
    this.#binding.retire(count);
    this.#pinned.splice(0, count);
  }

  /** `target` is borrowed until the news have counted it, or until `close`. */
  fetch(offer: Uint8Array, target: Uint8Array): void {
    call(() => this.#binding.fetch(offer, target));
    this.#pinned.push([target]);
  }

  takeTurn(): void {
    this.#binding.takeTurn();
  }

  /** Throws if the thread has met a failure. */
  takeNews(): FabricNews {
    const news = call(() => this.#binding.takeNews());
    this.#pinned.splice(0, news.fetchedCount);
    return news;
  }

  /** It waits for the thread, so no buffer is in use afterwards. */
  close(): void {
    this.#binding.close();
    this.#pinned.length = 0;
  }
}

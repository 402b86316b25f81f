/**
 * Writes and acknowledges the normal appends of followers without JavaScript (decision 0076).
 *
 * It runs on the thread of the loop. So a loan ends at once, and never in the middle of a message.
 */
import { loadAddon } from "./binding.ts";
import type { SectorBinding, SectorCipher } from "./sector-cipher.ts";
import type { WireDriver } from "./wire.ts";

/** Where a journal goes on. All its records are durable. */
export interface JournalEnd {
  readonly fileId: number;
  readonly nonce: Uint8Array;
  readonly isBlank: boolean;
  readonly offsetBytes: number;
  readonly roomBytes: number;
  readonly lastIndex: number;
  readonly beginIndex: number;
  readonly copies: readonly { readonly fd: number; readonly cipher: SectorCipher | undefined }[];
}

/** A follower whose last entry is of the current term, and which lacks no payload. */
export interface LentGroup {
  readonly group: number;
  readonly replica: number;
  readonly leader: number;
  /** The node of the leader. */
  readonly peer: number;
  readonly term: number;
  readonly lastIndex: number;
}

/** What has happened during a loan. */
export interface LoanNews {
  /** Of the frames that were acknowledged. */
  readonly durableBytes: number;
  /** The time of each of them. */
  readonly writeMs: readonly number[];
  /** Both include a frame in flight, which native code will never acknowledge. */
  readonly writtenBytes: number;
  readonly lastIndex: number;
  /** Whether each copy gets the frame in flight. Empty without such a frame. */
  readonly flight: readonly Promise<boolean>[];
  /** For each lent group, the highest numbers that its leader has named. */
  readonly heard: readonly (readonly [commit: number, gate: number])[];
  /** They were taken from their streams, and not acknowledged. */
  readonly unanswered: readonly (readonly [peer: number, batch: Uint8Array])[];
}

export interface AppendsLink extends WireDriver {
  /** Whose appends the stream carries. With 0, which is the default, none is taken. */
  trust(peer: number): void;
}

interface Binding {
  openLink(link: number, wire: object, stream: number): void;
  trust(link: number, peer: number): void;
  closeLink(link: number): void;
  hasRoom(copyCount: number): boolean;
  addCopy(fd: number, cipher: SectorBinding | undefined): void;
  begin(end: JournalEnd, nonce: Uint8Array, groups: readonly LentGroup[]): void;
  end(target: Uint8Array): Omit<LoanNews, "flight"> & { readonly slots: readonly number[] };
  close(): void;
}

interface AppendsAddon {
  readonly AppendsBinding: new (onEnded: (slot: number, isWritten: number) => void) => Binding;
}

/** They stand for the slot of a write that has ended. */
const written = -1;
const failed = -2;

export class NativeAppends {
  /** It is made for the first stream, so a lone server has none. */
  #binding: Binding | null = null;
  /** The writes that have outlived their loans, by slot. */
  readonly #flights: Map<number, (isWritten: boolean) => void> = new Map();
  #recall: () => void = () => undefined;
  #lastLink = 0;
  #isClosed = false;

  /** Its `adopt` throws when the kernel gives no ring. */
  link(): AppendsLink {
    const link = (this.#lastLink = (this.#lastLink + 1) >>> 0);
    return {
      trust: (peer) => this.#binding?.trust(link, peer),
      adopt: (wire, stream) => {
        if (!this.#isClosed) {
          this.#binding ??= new (loadAddon() as AppendsAddon).AppendsBinding(this.#ended);
          this.#binding.openLink(link, wire, stream);
        }
        return () => this.#binding?.closeLink(link);
      },
    };
  }

  /** False: nothing is lent. `recall` is called when the loan has to end. */
  begin(end: JournalEnd, groups: readonly LentGroup[], recall: () => void): boolean {
    if (this.#isClosed || this.#binding?.hasRoom(end.copies.length) !== true) return false;
    for (const { fd, cipher } of end.copies) this.#binding.addCopy(fd, cipher?.binding);
    this.#binding.begin(end, end.nonce, groups);
    this.#recall = recall;
    return true;
  }

  /** The target gets the written frames. */
  end(target: Uint8Array): LoanNews {
    const news = (this.#binding as Binding).end(target);
    const flight = news.slots.map((slot) =>
      slot < 0 ? Promise.resolve(slot === written) : new Promise<boolean>((resolve) => this.#flights.set(slot, resolve)),
    );
    return { ...news, flight };
  }

  readonly #ended = (slot: number, isWritten: number): void => {
    if (slot === failed) return this.#recall();
    this.#flights.get(slot)?.(isWritten === 1);
    this.#flights.delete(slot);
    if (this.#isClosed) this.close();
  };

  /** Ends the loan. The ring stays until its writes have ended. */
  close(): void {
    this.#isClosed = true;
    this.#recall();
    if (this.#flights.size === 0) this.#binding?.close();
  }
}

/**
 * A pushed fragment in the memory of the drive threads. The event loop never sees its payload.
 *
 * Invariant: it is written once at most, because a write encrypts it in place and takes its memory.
 */
import { assert } from "@cfs/core";
import { decodeProof } from "./fragment-proof.ts";
import type { FragmentProof } from "./fragment-proof.ts";
import type { SectorCipher } from "./sector-cipher.ts";

/** The key of an encrypted container, and its number for the tweak. */
export interface ContainerCipher {
  readonly cipher: SectorCipher;
  readonly container: number;
}

export interface FragmentHolder {
  /**
   * Resolves with an errno, or 0. The descriptor must stay open until then. If it is that of a raw
   * device, `pieces` has the offset and the length of each place there, in turns.
   */
  write(
    orders: readonly number[],
    fd: number,
    offsetBytes: number,
    encryption?: ContainerCipher,
    pieces?: readonly number[],
  ): Promise<number>;
}

const payloadLengthOffset = 40;

export class HeldFragment {
  readonly #holder: FragmentHolder;
  readonly #order: number;
  readonly proof: FragmentProof;
  /** With the header page. */
  readonly length: number;

  /** `proof`: as pushes.rs makes it. */
  constructor(holder: FragmentHolder, order: number, proof: Buffer) {
    this.#holder = holder;
    this.#order = order;
    this.proof = decodeProof(proof);
    this.length = this.proof.page.length + proof.readUInt32LE(payloadLengthOffset);
  }

  /** One after the other, by a thread. See `FragmentHolder`. */
  static write(
    fragments: readonly HeldFragment[],
    fd: number,
    offsetBytes: number,
    encryption?: ContainerCipher,
    pieces?: readonly number[],
  ): Promise<number> {
    const [first] = fragments;
    assert(first !== undefined && fragments.every((one) => one.#holder === first.#holder), "a write has fragments of one node");
    const orders = fragments.map((one) => one.#order);
    return first.#holder.write(orders, fd, offsetBytes, encryption, pieces);
  }
}

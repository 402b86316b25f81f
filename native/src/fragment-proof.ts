/** The check of a pushed fragment, away from the event loop (crates/drive/src/pushes.rs). */
import { loadAddon } from "./binding.ts";

/** What a thread has found in a fragment whose payload fits its header. */
export interface FragmentProof {
  readonly page: Uint8Array;
  readonly signature: Uint8Array;
  /** The bytes of the chunk table that lie in this fragment. */
  readonly tablePart: Uint8Array;
}

interface ProofAddon {
  proveFragment(fragment: Uint8Array, seed: Uint8Array): Promise<Buffer | null>;
}

const pageBytes = 4096;
const tableAt = pageBytes + 1024;
/** The memory that other threads work on. It must not be collected meanwhile. */
const borrowed = new Set<object>();

export function decodeProof(bytes: Uint8Array): FragmentProof {
  return { page: bytes.subarray(0, pageBytes), signature: bytes.subarray(pageBytes, tableAt), tablePart: bytes.subarray(tableAt) };
}

/** For a fragment that no drive thread holds. Node's pool borrows it. Null: it is wrong. */
export async function proveFragment(fragment: Uint8Array, seed: Uint8Array): Promise<FragmentProof | null> {
  const loan = { fragment };
  borrowed.add(loan);
  try {
    const bytes = await (loadAddon() as ProofAddon).proveFragment(fragment, seed);
    return bytes && decodeProof(bytes);
  } finally {
    borrowed.delete(loan);
  }
}

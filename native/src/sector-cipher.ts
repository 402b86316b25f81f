/** AES-256-XTS on the sectors of files (addon/src/sectors.rs). Sectors of zeros stay zeros. */
import { loadAddon } from "./binding.ts";

export interface SectorBinding {
  run(encrypts: boolean, sources: readonly Uint8Array[], target: Uint8Array, file: number, offsetBytes: number): Promise<void> | null;
}

interface SectorAddon {
  readonly SectorBinding: new (key: Uint8Array, sectorBytes: number, inlineBytesMax: number) => SectorBinding;
  pageMemory(sizeBytes: number): ArrayBuffer;
}

/** Up to here, the way to another thread and back costs more than the cipher. */
const inlineBytesMax = 256 << 10;
/** The memory that other threads work on. It must not be collected meanwhile. */
const borrowed = new Set<object>();

/** Views and offsets are whole sectors. A call returns null if it is done already. */
export class SectorCipher {
  readonly binding: SectorBinding;
  readonly sectorBytes: number;

  /** The key has 64 bytes. */
  constructor(key: Uint8Array, sectorBytes: 512 | 4096) {
    this.binding = new (loadAddon() as SectorAddon).SectorBinding(key, sectorBytes, inlineBytesMax);
    this.sectorBytes = sectorBytes;
  }

  /** `target` is as long as all sources. It is the only source, or overlaps none. */
  encrypt(sources: readonly Uint8Array[], target: Uint8Array, file: number, offsetBytes: number): Promise<void> | null {
    return keeping([...sources, target], this.binding.run(true, sources, target, file, offsetBytes));
  }

  decrypt(bytes: Uint8Array, file: number, offsetBytes: number): Promise<void> | null {
    return keeping([bytes], this.binding.run(false, [bytes], bytes, file, offsetBytes));
  }
}

function keeping(views: readonly Uint8Array[], work: Promise<void> | null): Promise<void> | null {
  if (work === null) return null;
  borrowed.add(views);
  return work.finally(() => borrowed.delete(views));
}

const aligned = new WeakSet<ArrayBufferLike>();

/** Memory that begins at a page, as direct writes need it. It is not cleared. */
export function pageMemory(sizeBytes: number): ArrayBuffer {
  const memory = (loadAddon() as SectorAddon).pageMemory(sizeBytes);
  aligned.add(memory);
  return memory;
}

export function isPageMemory(memory: ArrayBufferLike): boolean {
  return aligned.has(memory);
}

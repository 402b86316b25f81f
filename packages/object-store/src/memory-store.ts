/** An object store in the memory of this process. */
import { checkKey } from "./object-store.ts";
import type { ByteRange, ListedObject, ObjectStore } from "./object-store.ts";

export class MemoryStore implements ObjectStore {
  readonly location: string = "memory";
  readonly #objects = new Map<string, Uint8Array>();

  async get(key: string, range?: ByteRange): Promise<Uint8Array | null> {
    return this.#objects.get(checkKey(key))?.slice(range?.offsetBytes, range && range.offsetBytes + range.lengthBytes) ?? null;
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    this.#objects.set(checkKey(key), new Uint8Array(bytes));
  }

  async delete(key: string): Promise<void> {
    this.#objects.delete(checkKey(key));
  }

  async *list(prefix: string): AsyncIterable<ListedObject> {
    for (const [key, bytes] of [...this.#objects]) if (key.startsWith(prefix)) yield { key, sizeBytes: bytes.length };
  }

  close(): void {}
}

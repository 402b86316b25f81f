/** The port through which a share reaches its packs, and its forms for objects and memory. */
import type { ObjectStore } from "@cfs/object-store";
import type { Awaitable } from "@cfs/vfs";

export interface PackStore {
  /** Names the store in messages. */
  readonly location: string;
  /** To read so many bytes in vain costs less than a second request. */
  readonly gapBytesMax: number;
  /** Resolves when the pack is durable. A failure or a crash may leave a part of it. */
  put(name: string, views: readonly Uint8Array[]): Promise<void>;
  /** Returns how many bytes it has read, or null if the pack does not exist. */
  read(name: string, offsetBytes: number, target: Uint8Array): Awaitable<number | null>;
  delete(name: string): Promise<void>;
  /** The next read opens the pack again, which an operator may have replaced. */
  forget?(name: string): Promise<void>;
}

/** Each tree has a folder in its content store. Names have the form FOLDER/FILE. */
export interface PackFolders {
  /** Makes a small durable file, and its folder. */
  mark(name: string, text: string): Promise<void>;
  has(name: string): Promise<boolean>;
  namesIn(folder: string): Promise<string[]>;
}

export function foldersIn(objects: ObjectStore): PackFolders {
  return {
    mark: (name, text) => objects.put(name, Buffer.from(text)),
    has: async (name) => (await objects.get(name)) !== null,
    async namesIn(folder) {
      const names: string[] = [];
      for await (const { key } of objects.list(`${folder}/`)) names.push(key);
      return names;
    },
  };
}

export function packsIn(objects: ObjectStore, gapBytesMax: number): PackStore {
  return {
    location: objects.location,
    gapBytesMax,
    put: (name, views) => objects.put(name, Buffer.concat(views)),
    async read(name, offsetBytes, target) {
      const bytes = await objects.get(name, { offsetBytes, lengthBytes: target.length });
      if (bytes !== null) target.set(bytes);
      return bytes?.length ?? null;
    },
    delete: (name) => objects.delete(name),
  };
}

/** Each byte is copied once on its way in, and once on its way out. */
export function packsInMemory(): PackStore {
  const packs = new Map<string, Buffer>();
  return {
    location: "memory",
    gapBytesMax: 0,
    put: async (name, views) => void packs.set(name, Buffer.concat(views)),
    read: (name, offsetBytes, target) => packs.get(name)?.copy(target, 0, offsetBytes) ?? null,
    delete: async (name) => void packs.delete(name),
  };
}

/** The `Vfs` that the conformance suite gives to a protocol. It notes what no client could see. */
import type { FileHandle } from "../api.ts";
import type { Vfs, VfsNode } from "./protocol-api.ts";

type Method = (...args: unknown[]) => unknown;

export interface Watched {
  readonly vfs: Vfs;
  /** Nodes and handles that were not given back. */
  readonly held: ReadonlySet<object>;
  /** A change has come after the start of the last sync that has ended. */
  readonly isDirty: boolean;
  /** Each sync fails, as on full drives. */
  isFull: boolean;
}

/** In place, because the streams of a handle call its methods, and a node is known by identity. */
function wrap<Target extends object>(target: Target, names: readonly (keyof Target)[], around: (call: () => unknown) => unknown): void {
  for (const name of names) {
    const method = target[name] as Method;
    Reflect.set(target, name, (...args: unknown[]) => around(() => method(...args)));
  }
}

export function watch(inner: Vfs, root: VfsNode): Watched {
  const [vfs, held] = [{ ...inner, root }, new Set<object>()];
  let [changeCount, syncedCount] = [0, 0];
  const watched = {
    vfs,
    held,
    isFull: false,
    get isDirty() {
      return syncedCount < changeCount;
    },
  };
  const changing = (call: () => unknown): unknown => Promise.resolve(call()).finally(() => changeCount++);
  const syncing = async (call: () => unknown): Promise<void> => {
    if (watched.isFull)
      throw Object.assign(new Error("ENOSPC: no space left on device, fsync"), { code: "ENOSPC", errno: -28, syscall: "fsync" });
    const count = changeCount;
    await call();
    syncedCount = Math.max(syncedCount, count);
  };
  const hold = <Held extends object>(one: Held, ends: readonly (keyof Held)[]): Held => {
    held.add(one);
    wrap(one, ends, (call) => {
      held.delete(one);
      return call();
    });
    return one;
  };
  wrap(vfs, ["lookup"], async (call) => hold((await call()) as VfsNode, [Symbol.dispose]));
  wrap(vfs, ["open", "create"], async (call) => {
    const file = hold((await call()) as FileHandle, ["close", Symbol.asyncDispose]);
    wrap(file, ["write", "writev", "writeFile", "truncate"], changing);
    wrap(file, ["sync", "datasync"], syncing);
    const { writeFile } = file as { writeFile: Method };
    file.appendFile = file.writeFile = async (data, options) => {
      await writeFile(data, options);
      if (typeof options === "object" && options.flush === true) await file.sync();
    };
    return file;
  });
  wrap(vfs, ["create", "link", "rename"], changing);
  wrap(vfs, ["sync"], syncing);
  return watched;
}

/**
 * Answers a request whose change the worker before has made. The operation runs as always, on a Vfs
 * that only finds the result.
 *
 * All other requests simply run again. FALLOCATE, COPY_FILE_RANGE and IOCTL have the same result
 * then, and the file of the first TMPFILE is reaped.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { Awaitable, Caller, Entry, HandOver, Vfs } from "@cfs/vfs";
import { opcode, openFlag } from "./protocol.ts";

type Command = Parameters<HandOver["onCommand"]>[0];

/** Whether this is the command that the request is about. Others may come before it. */
export function isEffectOf(code: number, command: Command): boolean {
  switch (command.type) {
    case "write":
      return code === opcode.write && !command.spill;
    case "makeNode":
      return code !== opcode.tmpfile;
    case "setAttributes":
      return code === opcode.setattr || code === opcode.open;
    case "setXattr":
      return code === opcode.setxattr || code === opcode.removexattr;
    default:
      return command.type === "link" || command.type === "unlink" || command.type === "rename";
  }
}

function nothing(): void {}

/** `made`: the inode, if the change has made one. */
export function afterChange(vfs: Vfs, code: number, made: InodeNumber): Vfs {
  const counted = (ino: InodeNumber, caller: Caller): Awaitable<Entry> => vfs.lookup(ino, "." as Name, caller);
  const fresh = (caller: Caller): Awaitable<Entry> => {
    // The kernel never got the lookup that the first worker may have counted.
    vfs.forget(made, 1);
    return counted(made, caller);
  };
  const open: Vfs["open"] = (ino, flags, caller) => vfs.open(ino, flags & ~openFlag.truncate, caller);
  const results: Partial<Vfs> = {
    write: (_handle, _offsetBytes, data) => data.length,
    makeNode: (_parent, _name, _node, caller) => fresh(caller),
    // Whoever makes a file may open it, whatever its mode is.
    create: async (_parent, _name, _node, flags, caller) => ({
      entry: await fresh(caller),
      file: await open(made, flags, { ...caller, groups: null }),
    }),
    link: (ino, _parent, _name, caller) => counted(ino, caller),
    open,
    // An OPEN clears set-id bits with a call of its own.
    ...(code === opcode.setattr && { setAttributes: (ino: InodeNumber) => vfs.getAttributes(ino) }),
    unlink: nothing,
    removeDirectory: nothing,
    rename: nothing,
    setXattr: nothing,
    removeXattr: nothing,
  };
  return new Proxy(vfs, {
    get(_, key) {
      const value: unknown = Reflect.get(results, key) ?? Reflect.get(vfs, key);
      return typeof value === "function" ? (value.bind(vfs) as unknown) : value;
    },
  });
}

/**
 * Begins the traces of a front end: a sampled call of its `Vfs` is the root of one.
 *
 * A change is answered before a server has it, and the sync that waits for it is another call. So
 * the next sync after a sampled change joins the trace of that change.
 */
import { endWith, tracing } from "@cfs/core";
import type { Span, SpanFields, Tracer } from "@cfs/core";
import type { Vfs } from "./ports/vfs.ts";

type Role = "question" | "change" | "sync";
type Method = (...args: unknown[]) => unknown;

const methodsByRole: Readonly<Record<Role, readonly (keyof Vfs)[]>> = {
  question: [
    "lookup", "getAttributes", "readSymlink", "open", "read", "seek", "openDirectory", "readDirectory", "getXattr", "listXattr",
    "access", "statistics", "lock", "testLock", "flush",
  ], // prettier-ignore
  change: [
    "setAttributes", "setFlags", "makeNode", "link", "unlink", "removeDirectory", "rename", "create", "createUnnamed", "write",
    "allocate", "copyRange", "setXattr", "removeXattr",
  ], // prettier-ignore
  sync: ["sync", "syncDirectory", "syncAll", "whenDurable"],
};

function fieldsOf(name: string, args: readonly unknown[]): SpanFields {
  if (name === "read") return { bytes: args[2] as number };
  return name === "write" ? { bytes: (args[2] as Uint8Array).length } : {};
}

/** It returns the promise of the call itself, because `withdraw` knows that one. */
function callWithin(tracer: Tracer, span: Span | null, call: () => unknown): unknown {
  try {
    const result = tracer.within(span, call);
    if (!(result instanceof Promise)) span?.end();
    else if (span !== null) endWith(span, result);
    return result;
  } catch (reason) {
    span?.end(reason);
    throw reason;
  }
}

/** Returns the same object while traces are off. */
export function tracedVfs<Traced extends Vfs>(vfs: Traced): Traced {
  const { tracer } = tracing;
  if (tracer === null) return vfs;
  let unsynced: Span | null = null;
  const begin = (name: string, role: Role, args: readonly unknown[]): Span | null => {
    const change = role === "sync" ? unsynced : null;
    const span = change?.child(name, {}) ?? (tracer.samples() ? tracer.begin(name, fieldsOf(name, args)) : null);
    if (role === "sync") unsynced = null;
    else if (role === "change") unsynced = span ?? unsynced;
    return span;
  };
  const methods = new Map<PropertyKey, Method>();
  for (const role of ["question", "change", "sync"] as const) {
    for (const name of methodsByRole[role])
      methods.set(name, (...args) => callWithin(tracer, begin(name, role, args), () => (vfs[name] as Method).apply(vfs, args)));
  }
  // Private fields work only on the object itself, so it is the receiver of everything.
  return new Proxy(vfs, {
    get(_, key) {
      const value: unknown = methods.get(key) ?? Reflect.get(vfs, key);
      if (typeof value === "function" && !methods.has(key) && key !== "onInvalidate") methods.set(key, (value as Method).bind(vfs));
      return methods.get(key) ?? value;
    },
    set: (_, key, value) => Reflect.set(vfs, key, value),
  });
}

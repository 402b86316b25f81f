/**
 * Lets an accepted socket read into buffers of the caller.
 *
 * Otherwise Node allocates a buffer for every 64 KiB, which triples the cost of a large write. Its
 * option `onread` avoids that, but a server cannot pass it. So a new socket takes over the handle,
 * in the way in which Node's own server makes its sockets.
 */
import { Socket } from "node:net";
import type { OnReadOpts, SocketConstructorOpts } from "node:net";
import { descriptorCalls } from "@cfs/native";

/** With the default of a Unix socket, gateway and client wake each other five times for a MiB. */
const sendBufferBytes = 1 << 20;

/** `old` has no TLS, is open, and has no write under way. This destroys it. */
export function directSocket(old: Socket, onread: OnReadOpts): Socket {
  const inner = old as unknown as { _handle: { readonly fd: number } | null };
  const options = { handle: inner._handle as unknown, allowHalfOpen: true, readable: true, writable: true, onread };
  // TCP enlarges its buffer by itself.
  if (old.remoteAddress === undefined) descriptorCalls().fdSetSendBuffer(inner._handle?.fd ?? -1, sendBufferBytes);
  inner._handle = null;
  old.destroy();
  return new Socket(options as SocketConstructorOpts);
}

/**
 * Tells before anything is done whether an address can be listened on: a start that fails for its address must change nothing on the drives.
 *
 * Between this and the real listen another program may still take it; then the start fails there, with the same error.
 */
import { addressError } from "@cfs/core";
import type { Address } from "@cfs/rpc";
import { createServer } from "node:net";

export async function checkAddress(address: Address): Promise<void> {
  if (address.port === 0) return;
  const server = createServer();
  await new Promise<void>((resolve, reject) => {
    server.once("error", (reason: NodeJS.ErrnoException) => reject(addressError(address, reason)));
    server.listen({ host: address.host, port: address.port, exclusive: true }, resolve);
  });
  await server[Symbol.asyncDispose]();
}

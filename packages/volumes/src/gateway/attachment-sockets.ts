/**
 * Unix sockets that serve one attachment each, to clients that name no export.
 *
 * Invariant: the path follows from the export name, so an old path never leads to a new attachment.
 */
import { createHash } from "node:crypto";
import { mkdirSync } from "node:fs";
import type { Server } from "node:net";
import { join } from "node:path";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { HiveSockets } from "../api/hive-api.ts";
import type { NbdServer } from "../nbd/nbd-server.ts";
import { listen } from "./listen.ts";

const socketsMax = 1024;
/** The path of a socket has at most 107 bytes. */
const directoryBytesMax = 80;

/** The NBD server closes the sockets that are left. */
export function attachmentSockets(nbd: NbdServer, directory: string, logger: Logger): HiveSockets {
  if (Buffer.byteLength(directory) > directoryBytesMax)
    throw new CfsError("INVALID", `the directory for sockets has more than ${directoryBytesMax} bytes`, {
      details: { next: "choose a shorter path, such as /run/cfs-hive" },
    });
  mkdirSync(directory, { recursive: true, mode: 0o711 });
  const sockets = new Map<string, { readonly path: string; readonly listener: Server }>();
  const close = (volume: string): void => {
    sockets.get(volume)?.listener.close();
    sockets.delete(volume);
  };
  const open = async (volume: string, exportName: string): Promise<string> => {
    const path = join(directory, `${createHash("sha256").update(exportName).digest("hex").slice(0, 20)}.sock`);
    if (sockets.get(volume)?.path === path) return path;
    close(volume);
    if (sockets.size >= socketsMax)
      throw new CfsError("QUOTA", `the gateway has ${socketsMax} mounted volumes`, { details: { next: "unmount one" } });
    const listener = nbd.newListener(null, exportName);
    try {
      await listen(listener, { path }, logger);
    } catch (reason) {
      listener.close();
      throw reason;
    }
    sockets.set(volume, { path, listener });
    return path;
  };
  return { open, close };
}

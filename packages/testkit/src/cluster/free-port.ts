/**
 * Ports for servers that a test starts later, or kills and starts again.
 *
 * A port from `listen(0)` is not safe for that: the kernel can give it to anybody meanwhile. So
 * these ports lie below its range, and an abstract socket reserves each among the test processes.
 */
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";
import type { ListenOptions, Server } from "node:net";

const portMin = 13_000;
const portEnd = 22_000;

/** Returns null if the address is in use. */
async function tryListen(options: ListenOptions): Promise<Server | null> {
  const server = createServer((socket) => socket.destroy());
  try {
    await once(server.listen(options), "listening");
    return server;
  } catch (reason) {
    if ((reason as NodeJS.ErrnoException).code === "EADDRINUSE") return null;
    throw reason;
  }
}

/** Nobody listens on this port of 127.0.0.1, and no other test gets it until this process ends. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = randomInt(portMin, portEnd);
    const reservation = await tryListen({ path: `\0cfs-test-port-${port}` });
    if (reservation === null) continue;
    reservation.unref();
    await using probe = await tryListen({ host: "127.0.0.1", port });
    if (probe !== null) return port;
  }
}

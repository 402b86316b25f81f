/** How many bytes the kernel holds for TCP connections because their peers have not taken them. */
import { readFile } from "node:fs/promises";
import type { Socket } from "node:net";

/** The two ports and tx_queue of an established connection. */
const row = /^ *\d+: \w+:(\w{4}) \w+:(\w{4}) 01 (\w{8}):/gm;

/** Without /proc all queues look empty. Connections with the same two ports count as one. */
export async function readSendQueues(): Promise<(socket: Socket) => number> {
  const tables = await Promise.all(["tcp", "tcp6"].map((name) => readFile(`/proc/self/net/${name}`, "latin1").catch(() => "")));
  const queues = new Map<string, number>();
  for (const match of tables.join("\n").matchAll(row)) {
    const [localPort, remotePort, bytes = 0] = match.slice(1).map((field) => Number.parseInt(field, 16));
    const key = `${localPort} ${remotePort}`;
    queues.set(key, (queues.get(key) ?? 0) + bytes);
  }
  return ({ localPort, remotePort }) => queues.get(`${localPort} ${remotePort}`) ?? 0;
}

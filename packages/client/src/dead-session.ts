/** Tells the servers that no worker will come back to a session, so that others need not wait. */
import { silentLogger, SteadyClock, systemClock, systemRandom, waitAtMost } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { TransportChoice } from "@cfs/rpc";
import type { ServerAddress, TransportOptions } from "@cfs/rpc";
import { encodeClientMessage } from "@cfs/session";
import { ClusterWays } from "./cluster-ways.ts";
import { OwnCertificate } from "./own-certificate.ts";
import { PayloadMemory } from "./payload-memory.ts";

export interface DeadSession extends TransportOptions {
  readonly clientId: ClientId;
  readonly server: ServerAddress;
  /** Has the certificates of this machine. */
  readonly home: string;
}

const timeoutMs = 3_000;
/** One server that serves is enough, because each can have a session suspended. */
const askedMax = 5;

/** If no server gets the report, others only wait for as long as for a restart. */
export async function reportDeadSession({ clientId, server, home, ...transport }: DeadSession): Promise<void> {
  using clock = new SteadyClock(systemClock());
  const parts = { clock, logger: silentLogger };
  const certificate = await OwnCertificate.open(parts, home, server, { timeoutMs, renewsLater: true });
  const choice = await TransportChoice.open({ ...parts, random: systemRandom() }, transport);
  const ways = new ClusterWays({ ...parts, pool: new PayloadMemory(parts.clock), choice, certificate, home }, server);
  const tell = async (address: string): Promise<void> => {
    const connection = await ways.session(AbortSignal.timeout(timeoutMs), address);
    const closed = new Promise((resolve) => (connection.onClosed = resolve));
    connection.onFrames = () => undefined;
    connection.send({ head: encodeClientMessage({ type: "died", clientId }), payload: [] });
    await waitAtMost(clock, timeoutMs, closed);
    await connection.close();
  };
  await Promise.allSettled(ways.servers.all.slice(0, askedMax).map(tell));
  await ways.close();
}

/**
 * Finds the other survivors, and gives them their orders.
 *
 * Invariant: only silence, or the answer of another cluster, lets a server count as lost.
 */
import { adminService } from "@cfs/api";
import { CfsError, inParallel } from "@cfs/core";
import { addressOf, clusterSecurity, UnaryClient } from "@cfs/rpc";
import type { NodeSecrets } from "@cfs/trust";
import type { Decision, Inventory, OwnSurvivor } from "./own-survivor.ts";
import { survivorService } from "./survivor-calls.ts";
import type { Greeting } from "./survivor-calls.ts";

export interface Found extends Omit<Inventory, "revokedIds"> {
  /** Null for this node. */
  readonly address: string | null;
}

const probe = { timeoutMs: 10_000 };
const call = { timeoutMs: 600_000 };
const assistCommand = "cfs repair --force-quorum --assist";

function connect({ parts: { clock } }: OwnSurvivor, address: string, secrets: NodeSecrets | null): Promise<UnaryClient> {
  // A survivor may have been off for long. The plan checks that it is still a member.
  return UnaryClient.open(
    { clock, security: secrets && clusterSecurity(clock, secrets.clusterId, secrets, () => true) },
    addressOf(address),
    probe,
  );
}

/** Null if no server of this cluster is there. */
async function ask(
  own: OwnSurvivor,
  address: string,
  known: ReadonlySet<string>,
  stack: AsyncDisposableStack,
): Promise<Found | "runs" | null> {
  const client = await connect(own, address, own.secrets).catch(() => null);
  if (client === null) return null;
  stack.use(client);
  const [greeted] = await Promise.allSettled([client.call(survivorService.greet, null, probe)]);
  if (greeted.status === "fulfilled") {
    const records: Found["records"] = (request) => client.call(survivorService.records, request, call);
    const soundRecords: Found["soundRecords"] = (request) => client.call(survivorService.soundRecords, request, call);
    const payload: Found["payload"] = (request) => client.call(survivorService.payload, request, call);
    return greeted.value.clusterId === own.drives.clusterId ? { address, greeting: greeted.value, records, soundRecords, payload } : null;
  }
  const { nodes } = await client.call(adminService.nodeList, {}, probe).catch(() => refuse(address, greeted.reason));
  return own.secrets !== null || nodes.some(({ nodeId }) => known.has(nodeId)) ? "runs" : null;
}

function refuse(address: string, cause: unknown): never {
  const { code, text } = CfsError.from(cause);
  const next =
    code === "KEY_REVOKED"
      ? "the cluster lives on without this server; for its files see: cfs salvage --help"
      : "stop what runs there; nothing was changed";
  throw new CfsError(code, `something answers at ${address}, and cannot take part: ${text}`, { cause, details: { next } });
}

/** Asks at `named`, and at each address in the table of any survivor. */
export async function findOthers(
  own: OwnSurvivor,
  greeting: Greeting,
  named: readonly string[],
  stack: AsyncDisposableStack,
): Promise<Found[]> {
  const [found, asked, running] = [new Map<number, Found>(), new Set<string>(), new Set<string>()];
  for (;;) {
    const nodes = [greeting, ...[...found.values()].map((one) => one.greeting)].flatMap((one) => one.nodes);
    const others = nodes.filter(({ number, state }) => number !== greeting.node && state !== "removed");
    const due = new Set([...named, ...others.map(({ address }) => address)].filter((address) => !asked.has(address)));
    if (due.size === 0) break;
    await inParallel(due, 64, async (address) => {
      asked.add(address);
      const answer = await ask(own, address, new Set(nodes.map(({ id }) => id)), stack);
      if (answer === null && named.includes(address))
        throw new CfsError("UNREACHABLE", `no survivor answers at ${address}`, { details: { next: `run there: ${assistCommand}` } });
      if (answer === "runs") running.add(address);
      else if (answer?.greeting.isBound === true)
        throw new CfsError("BUSY", `${address} belongs to another repair`, {
          details: { next: "repeat the command on the server that has begun it" },
        });
      else if (answer !== null && answer.greeting.node !== greeting.node) found.set(answer.greeting.node, answer);
    });
  }
  if (running.size === 0) return [...found.values()].sort((one, other) => one.greeting.node - other.greeting.node);
  const next = `if a majority is left, just start this server; else stop those, and run on each: ${assistCommand}`;
  throw new CfsError("BUSY", `servers of this cluster still run: ${[...running].sort().join(", ")}`, { details: { next } });
}

/** Notes each confirmation, so that a repeated command needs only the rest. */
export async function orderOthers(own: OwnSurvivor, decision: Decision, onLeftOut: ((text: string) => void) | null): Promise<void> {
  for (const [at, { node, nodeId, address, secrets }] of decision.waiting.entries()) {
    try {
      // After an interruption it may have its certificate from the new authority already.
      await using client = await connect(own, address, own.secrets).catch(() =>
        connect(own, address, decision.order.secrets ?? own.secrets),
      );
      await client.call(survivorService.obey, { ...decision.order, nodeId, secrets }, call);
    } catch (cause) {
      const { code, text } = CfsError.from(cause);
      const next = `run "${assistCommand}" there again, and repeat this command; if that server is lost too, add --force`;
      if (onLeftOut === null)
        throw new CfsError(code, `server ${node} at ${address} has not confirmed the repair: ${text}`, { cause, details: { next } });
      onLeftOut(`server ${node} is left out; keep it off, and after the start run: cfs admin node remove --force ${node}`);
    }
    await own.decide({ ...decision, waiting: decision.waiting.slice(at + 1) });
  }
}

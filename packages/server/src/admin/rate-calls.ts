/** The admin calls about rate limits, on the coordinator, and what the verdict says about them. */
import type { Client, Rate, RateSetRequest } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, Serial, shownText } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { backgroundEntry } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import { rateEntriesMax, setsNothing } from "@cfs/namespace";
import type { RateEntry, TrustBook } from "@cfs/namespace";
import { clientKey, isClientKey, ownerOfKey } from "@cfs/session/server";
import { commitTrust } from "./trust-command.ts";
import { checkedLimits, noLimits } from "./checked-limits.ts";

type Mount = Pick<Client, "clientId" | "host" | "mountpoint" | "certificate" | "isConnected">;
type Machine = Pick<RateEntry, "key" | "name">;

export interface RateCallsParts {
  readonly engine: Ports<"shards" | "rates">;
  readonly status: { readonly clients: readonly Mount[] };
  readonly clock: Clock;
}

export function ratesOf({ rates }: Ports<"rates">): Rate[] {
  return rates.figures.map(({ rule, name, total, bytesPerSecond, operationsPerSecond, isHeld, slowShare, missesTarget }) => ({
    ...ownerOfKey(rule.key),
    name,
    limitBytesPerSec: rule.bytesPerSecond,
    limitOpsPerSec: rule.operationsPerSecond,
    weight: rule.weight,
    latencyMs: rule.latencyTargetMs,
    bytesPerSec: Math.round(bytesPerSecond),
    opsPerSec: Math.round(operationsPerSecond),
    isHeld,
    slowShare,
    missesTarget,
    totalBytes: total.bytes,
    totalOps: total.operations,
    totalHeldMs: Math.round(total.heldMs),
  }));
}

/** Lines of the form "what; what to do". */
export function latencyWarnings(engine: Ports<"rates">): string[] {
  return ratesOf(engine)
    .filter(({ missesTarget }) => missesTarget)
    .map(({ kind, name, latencyMs, slowShare }) => {
      const what = `${kind} ${shownText(name).replaceAll(";", ",")} misses its latency target of ${latencyMs} ms`;
      const limit = "if another machine causes the load, limit it: cfs admin rate set MACHINE --rate RATE";
      return `${what} in ${Math.ceil(slowShare * 100)} % of its calls; ${limit}; if none does, raise the target with --latency`;
    });
}

/** A rule stays when its machine has gone, and can still be named. */
export function machineNamed(
  { rates, enrolments }: Pick<TrustBook, "rates" | "enrolments">,
  mounts: readonly Mount[],
  named: string,
): Machine {
  const begins = (id: string): boolean => /^[0-9a-f]{4,32}$/.test(named) && id.startsWith(named);
  const isMount = ({ clientId, host, mountpoint }: Mount): boolean =>
    [host, mountpoint, `${host}:${mountpoint}`].includes(named) || begins(clientId);
  const found: Machine[] = [
    // A mount that is away shows no certificate.
    ...mounts
      .filter((one) => one.isConnected && isMount(one))
      .map(({ certificate, host }) => ({ key: clientKey(certificate || host), name: host })),
    ...[...enrolments.values()]
      .filter(({ role, revokedSec, id, name }) => role === "client" && revokedSec === null && (name === named || begins(id)))
      .map(({ id, name }) => ({ key: clientKey(id), name })),
    ...[...rates.values()].filter(({ key, name }) => isClientKey(key) && (name === named || begins(ownerOfKey(key).id))),
  ];
  const [last, details] = [found.at(-1), { next: "see: cfs admin client list; to limit a tenant: cfs admin tenant set" }];
  if (last === undefined) throw new CfsError("NOT_FOUND", `no machine or mount is called ${shownText(named)}`, { details });
  if (found.some(({ key }) => key !== last.key))
    throw new CfsError("INVALID", `several machines are called ${shownText(named)}: use the id of a certificate or of a mount`, {
      details,
    });
  return { key: last.key, name: last.name };
}

function entryOf(book: TrustBook, mounts: readonly Mount[], request: RateSetRequest): RateEntry {
  const { key, name } = request.client === "" ? backgroundEntry : machineNamed(book, mounts, request.client);
  const old = book.rates.get(key) ?? noLimits;
  const limits = checkedLimits({
    bytesPerSec: request.bytesPerSec ?? old.bytesPerSec,
    opsPerSec: request.opsPerSec ?? old.opsPerSec,
    weight: request.weight ?? old.weight,
    latencyMs: request.latencyMs ?? old.latencyMs,
  });
  if (request.client === "" && !setsNothing({ ...limits, weight: 0 }))
    throw new CfsError("INVALID", "background work has only a weight", { details: { next: "see: cfs admin rate set --help" } });
  if (book.rates.size >= rateEntriesMax && !book.rates.has(key) && !setsNothing(limits))
    throw new CfsError("NO_SPACE", `a cluster has limits for ${rateEntriesMax} machines at most`);
  return { key, name, ...limits };
}

export function rateCalls({ engine, status, clock }: RateCallsParts): Pick<ServingCalls, "rateSet" | "rateList"> {
  const changes = new Serial();
  return {
    rateList: async () => ({ rates: ratesOf(engine) }),
    rateSet: (request) =>
      changes.run(async () => {
        const { first } = engine.shards;
        const entry = entryOf(first.state.trust(), status.clients, request);
        await commitTrust(engine, clock, { kind: "setRate", entry }, "the rate was not set");
        await engine.rates.publish();
        const owner = ownerOfKey(entry.key);
        return { rates: ratesOf(engine).filter(({ kind, id }) => kind === owner.kind && id === owner.id) };
      }),
  };
}

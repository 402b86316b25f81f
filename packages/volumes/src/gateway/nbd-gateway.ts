/** The parts of `cfs gateway nbd`, in the order in which they start. They stop in reverse. */
import { chmodSync } from "node:fs";
import { hostname } from "node:os";
import { addSessionMetrics } from "@cfs/client";
import type { ConnectedVfs, GatewayCard } from "@cfs/client";
import { systemRandom } from "@cfs/core";
import type { Address, CallFigures, Logger } from "@cfs/core";
import type { FrontEndMetrics } from "@cfs/metrics";
import { Admission, pollBeforeSleep } from "@cfs/native";
import { hiveSubjects } from "../api/hive-api.ts";
import { httpApi } from "../api/http-api.ts";
import { serveNats } from "../api/nats-api.ts";
import { volumeVerbs } from "../api/verbs.ts";
import type { CallVerb } from "../api/verbs.ts";
import { ClusterBackend } from "../cluster/cluster-backend.ts";
import { Exports } from "../exports.ts";
import type { NbdSecurity } from "../nbd/connection.ts";
import { NbdServer } from "../nbd/nbd-server.ts";
import { RequestMeter } from "../nbd/request-meter.ts";
import { userCheck } from "../nbd/user-check.ts";
import type { UserCheck } from "../nbd/user-check.ts";
import { VolumeEvents } from "../volume-events.ts";
import type { Volumes } from "../volumes.ts";
import { attachmentSockets } from "./attachment-sockets.ts";
import type { StoreChoice } from "./backends.ts";
import { endpointText, listen, nbdUri } from "./listen.ts";
import type { Endpoint } from "./listen.ts";
import { openPatiently } from "./open-when-free.ts";
import { socketOf } from "./volume-directory.ts";

export interface NbdGatewayOptions {
  readonly store: StoreChoice;
  /** At least one. The verb `mount` names the first. */
  readonly endpoints: readonly Endpoint[];
  /** For TCP. Without it, and on a Unix socket, the user at the other end counts. */
  readonly security: NbdSecurity | null;
  /** Users of this machine beside root and that of the gateway, by name or number. */
  readonly allowedUsers: readonly string[];
  /** Other machines get volumes without TLS. */
  readonly isInsecure: boolean;
  readonly api: Endpoint | null;
  /** Where the gateway serves its metrics. */
  readonly http: Address | null;
  /** The metrics have the names of volumes, and no aliases. */
  readonly httpShowsNames: boolean;
  readonly natsUrl: string | null;
  /** The directory for its sockets, and the name of this machine in Hive. */
  readonly hive: { readonly directory: string; readonly node: string | null } | null;
  readonly signal: AbortSignal;
}

export interface RunningGateway {
  readonly location: string;
  readonly uris: readonly string[];
  readonly api: string | null;
}

/** Longer than a fast disk needs for a request. */
const pollMicros = 300;

/** The session begins before the exports exist. */
class NbdCard implements GatewayCard {
  readonly kind = "nbd";
  readonly address: string;
  exports: Exports | null = null;

  constructor(endpoints: readonly Endpoint[]) {
    this.address = endpoints.map(endpointText).join(", ");
  }

  get serves(): readonly string[] {
    return this.exports?.openNames ?? [];
  }
}

interface ServingParts {
  readonly calls?: CallFigures | undefined;
  readonly card?: NbdCard;
  readonly checkUser?: UserCheck;
}

export function serveNbd(stack: AsyncDisposableStack, volumes: Volumes, { calls, card, checkUser }: ServingParts = {}): NbdServer {
  const meter = calls && new RequestMeter(calls, volumes.catalog.parts.clock);
  const exports = stack.adopt(new Exports(volumes, volumes.catalog.parts.backend instanceof ClusterBackend ? hostname() : ""), (opened) =>
    opened.close(),
  );
  if (card !== undefined) card.exports = exports;
  return stack.adopt(new NbdServer({ ...volumes.catalog.parts, exports, meter, checkUser }), (server) => server.close());
}

async function serveMetrics(stack: AsyncDisposableStack, logger: Logger, options: NbdGatewayOptions): Promise<FrontEndMetrics | null> {
  if (options.http === null) return null;
  const library = await import("@cfs/metrics");
  const first = options.endpoints[0] as Endpoint;
  const name = "path" in first ? await new library.PrivateNames(systemRandom()).shownPath(first.path) : endpointText(first);
  return stack.adopt(await library.FrontEndMetrics.listen({ kind: "nbd", name }, options.http, logger), (metrics) => metrics.close());
}

/** `stack` stops the gateway. */
export async function startNbdGateway(stack: AsyncDisposableStack, logger: Logger, options: NbdGatewayOptions): Promise<RunningGateway> {
  const { store, endpoints, security, api, natsUrl, hive, signal } = options;
  const admission = await Admission.of(options.allowedUsers);
  const metrics = await serveMetrics(stack, logger, options);
  const sessions = new Set<ConnectedVfs>();
  const gateway = new NbdCard(endpoints);
  const volumes = await openPatiently(stack, logger, "server" in store ? { ...store, sessions, gateway } : store, signal);
  const checkUser = userCheck(admission, options.isInsecure ? "other machines" : null);
  const nbd = serveNbd(stack, volumes, { calls: metrics?.calls, card: gateway, checkUser });
  if (metrics !== null) {
    const names = new (await import("@cfs/metrics")).PrivateNames(systemRandom());
    const shown = (volume: string): string => (options.httpShowsNames ? volume : names.aliasOf(volume));
    metrics.set.gauge("cfs_nbd_connections", "Open connections", () => nbd.connectionCount);
    metrics.set.gauge("cfs_nbd_volume_role", "1 for each writer, and for the source and the target of a migration", () =>
      (gateway.exports?.writers ?? []).map(({ volume, role }) => [{ volume: shown(volume), role }, 1]),
    );
    metrics.set.counter("cfs_nbd_hand_overs_total", "Attempts of targets to take the right to write, by result", () =>
      Object.entries<number>({ ...gateway.exports?.handOvers }).map(([result, count]) => [{ result }, count]),
    );
    addSessionMetrics(metrics.set, () => [...sessions]);
  }
  for (const endpoint of endpoints) await listen(nbd.newListener("path" in endpoint ? null : security), endpoint, logger);
  const events = stack.adopt(await VolumeEvents.open(volumes.catalog), (opened) => opened.close());
  const serveApi = async (endpoint: Endpoint, call: CallVerb): Promise<void> => {
    await listen(
      stack.adopt(httpApi(call, events, userCheck(admission)), (server) => server.close().closeAllConnections()),
      endpoint,
      logger,
    );
  };
  const call = volumeVerbs(volumes, (exportName) => nbdUri(endpoints[0] as Endpoint, exportName, security !== null));
  if (api !== null) await serveApi(api, call);
  const subjects =
    hive === null ? new Map<string, never>() : hiveSubjects(volumes, attachmentSockets(nbd, hive.directory, logger), hive.node);
  if (natsUrl !== null) stack.use(await serveNats({ call, events, logger, hive: subjects }, natsUrl));
  if ("directory" in store) {
    const [ownNbd, ownApi] = [socketOf(store.directory, "nbd"), socketOf(store.directory, "api")];
    if (!endpoints.map(endpointText).includes(ownNbd.path)) await listen(nbd.newListener(null), ownNbd, logger);
    if (api === null || endpointText(api) !== ownApi.path)
      await serveApi(
        ownApi,
        volumeVerbs(volumes, (name) => nbdUri(ownNbd, name)),
      );
    for (const { path } of [ownNbd, ownApi]) chmodSync(path, 0o600);
  }
  // The nodes of a cluster take longer, and may need the core.
  if (!("server" in store)) pollBeforeSleep(pollMicros);
  return {
    location: volumes.catalog.parts.backend.location,
    uris: endpoints.map((endpoint) => nbdUri(endpoint, "VOLUME", security !== null)),
    api: api === null ? null : endpointText(api),
  };
}

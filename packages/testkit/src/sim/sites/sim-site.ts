/** One simulated cluster, with a mount for programs and a process that runs the real replica. */
import { assert, CfsError, rootInode, silentLogger } from "@cfs/core";
import type { Logger, Name } from "@cfs/core";
import { successorOf } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import type { PeerIdentity } from "@cfs/rpc";
import { Replica } from "@cfs/sites";
import type { ReplicaPorts, ReplicaRules, ReplicaSettings } from "@cfs/sites";
import { SimClock } from "../engine/sim-clock.ts";
import type { Simulation } from "../engine/simulation.ts";
import { MountNode } from "../mount/mount-node.ts";
import type { Mounted, MountNodeParts } from "../mount/mount-node.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import type { MountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { PathShell } from "../mount/path-shell.ts";
import { ServerGroup } from "../mount/server-group.ts";
import type { ServerNodeParts } from "../mount/server-node.ts";
import { SimWires } from "../mount/sim-connection.ts";

/** What a run wants otherwise of the cluster of a site. */
export interface SiteVariant extends Partial<Pick<ServerNodeParts, "rules" | "openTier" | "filterIo" | "logger">> {
  readonly plan?: Partial<MountPlan>;
}

export interface SimSiteParts {
  readonly sim: Simulation;
  readonly rules: ReplicaRules;
  readonly serverCount: number;
  readonly ask: (from: SimSite, request: Uint8Array) => Promise<Uint8Array>;
}

const nothing = (): void => undefined;
const callTimeoutUs = 10e6;

export class SimSite {
  readonly name: string;
  readonly servers: ServerGroup;
  readonly user: MountNode;
  readonly host: MountNode;
  /** They count from the next start of the host. */
  settings: ReplicaSettings;
  replica: Replica | null = null;
  /** Bytes of all replies. */
  answeredBytes = 0;
  #formerSentBytes = 0;
  #stop: (() => Promise<void>) | null = null;
  readonly #parts: SimSiteParts;
  readonly #mountParts: Omit<MountNodeParts, "random" | "onMounted">;

  constructor(parts: SimSiteParts, isFirst: boolean, variant: SiteVariant = {}) {
    const { sim, serverCount } = parts;
    this.#parts = parts;
    this.name = isFirst ? "a" : "b";
    this.settings = { id: "pair", root: rootInode, isFirst, role: "both", users: [], groups: [], intervalMs: 200 };
    const random = sim.random.fork(`site ${this.name}`);
    const placement = { shardCount: random.between(serverCount, 3), isScattered: true };
    const sizes = { logFileBytes: 4 << 20, logChunkBytes: 1 << 20, packedRecordsMin: 0, wrongSegmentRate: 0 };
    const plan = { ...drawMountPlan(random), ...sizes, serverCount, placement, keepsSessions: false, sessionKeepMs: undefined };
    const usual = { sim, wires: new SimWires(sim, random, null), rules: standardMountRules, logger: () => silentLogger };
    const common = { ...usual, ...variant, plan: { ...plan, ...variant.plan } };
    const mounts = { ...common, history: { submitted: nothing, promised: nothing } };
    this.#mountParts = mounts;
    this.servers = new ServerGroup({ ...common, onApplied: nothing, observe: nothing });
    this.user = new MountNode({ ...mounts, random: random.fork("user"), onMounted: nothing }, isFirst ? 10 : 20);
    this.host = new MountNode(
      { ...mounts, random: random.fork("host"), onMounted: (mounted) => this.#replicate(mounted) },
      isFirst ? 11 : 21,
    );
  }

  /** One more client, which is not started yet. */
  addMount(id: number, identity: PeerIdentity | null = null): MountNode {
    if (identity !== null) this.#mountParts.wires.identities.set(id, identity);
    return new MountNode({ ...this.#mountParts, random: this.#parts.sim.random.fork(`mount ${id}`), onMounted: nothing }, id);
  }

  /** As `cfs admin site remove` does it. */
  async leave(): Promise<void> {
    const { replica } = this;
    await this.#stop?.();
    this.replica = null;
    await replica?.forget();
  }

  get mounted(): Mounted {
    assert(this.user.mounted !== null, "the site is mounted");
    this.user.mounted.session.checkLeases();
    return this.user.mounted;
  }

  get shell(): PathShell {
    return new PathShell(this.mounted.vfs);
  }

  get engine(): OpenEngine {
    const { engine } = this.servers;
    if (engine === undefined) throw new CfsError("UNREACHABLE", "no server coordinates");
    return engine;
  }

  /** Bytes of files, over all lives of the host. */
  get sentBytes(): number {
    return this.#formerSentBytes + (this.replica?.status().sentBytes ?? 0);
  }

  /** Kills the host. As in a real cluster, the next one starts when the old session has ended. */
  restart(): void {
    const clientId = this.host.mounted?.session.clientId;
    if (clientId === undefined) return;
    [this.#formerSentBytes, this.replica] = [this.sentBytes, null];
    this.host.crash();
    const evict = (): void =>
      void this.#call(this.user, ({ sessions }) => sessions.evict(clientId, "killed")).then(
        () => this.host.start(),
        () => this.user.process.after(100_000, evict),
      );
    evict();
  }

  /** A call to the coordinator. The answer of one that has died never comes. */
  #call<Result>({ process }: MountNode, work: (engine: OpenEngine) => Promise<Result>): Promise<Result> {
    const { life } = process;
    return new Promise((resolve, reject) => {
      const cancel = process.timer(callTimeoutUs, () => reject(new CfsError("TIMED_OUT", "the coordinator does not answer")));
      const done = (async (): Promise<Result> => work(this.engine))();
      const end = (): void => process.arriveIn(life, () => (cancel(), resolve(done)));
      done.then(end, end);
    });
  }

  #replicate({ vfs, session }: Mounted): void {
    const [{ sim, rules, ask }, { process }] = [this.#parts, this.host];
    const call = <Result>(work: (engine: OpenEngine) => Promise<Result>): Promise<Result> => this.#call(this.host, work);
    const logger: Logger = { ...silentLogger, warn: (message, fields) => sim.note(process.id, message, JSON.stringify(fields)) };
    const top = () => ({ root: this.settings.root, path: this.settings.root === rootInode ? "/" : "/p" });
    const ports: ReplicaPorts = {
      vfs,
      views: session,
      history: {
        changes: (...what) => call(({ diffs }) => diffs.history.changes(...what)),
        spans: (...what) => call(({ diffs }) => diffs.history.spans(...what)),
        homes: (...what) => call(({ diffs }) => diffs.history.homes(...what)),
      },
      snapshots: {
        create: (name) =>
          call(
            async ({ snapshots }) => (await snapshots.create({ name: name as Name, isScheduled: false }, async () => top())).snapshot.cut,
          ),
        list: () => call(({ snapshots }) => snapshots.list()),
        remove: (name) => call(({ snapshots }) => snapshots.remove(name as Name)),
      },
      cluster: {
        hasRetentionDefault: () => call(async ({ keep }) => keep.directories.settings.defaults.length > 0),
        openAmong: (inos) => call(({ keep }) => keep.leases.during(inos, async (open) => [...open])),
        shrinkTrash: (bytes) => call(({ trash }) => trash.shrink(bytes)),
        successor: () => call(({ views }) => successorOf(views, top())),
        share: async (root) => void (this.settings = { ...this.settings, root }),
      },
      ask: (request) => ask(this, request),
      turn: () => new Promise<void>((resolve) => process.after(100, resolve)).then(() => session.checkLeases()),
      onConflict: ({ kind, path, winner }) => sim.note(process.id, "lists a conflict", kind, path, winner),
      clock: new SimClock(process, sim.queue),
      logger,
    };
    this.replica = new Replica(ports, this.settings, rules);
    const end = new AbortController();
    const running = this.replica.run(end.signal).catch((reason: unknown) => sim.fail(reason));
    this.#stop = () => {
      end.abort();
      return running;
    };
  }
}

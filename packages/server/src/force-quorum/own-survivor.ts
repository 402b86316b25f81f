/**
 * The locked drives of the node on which a repair runs, and what they still have.
 *
 *     DRIVE/repair/              scratch stores, on one drive; `new` becomes the leader's state
 *     DRIVE/repair-unfinished    the decision, until it is carried out (replace.ts)
 */
import { existsSync, statSync } from "node:fs";
import { readFile, rm } from "node:fs/promises";
import { CfsError, silentLogger, systemClock, systemRandom } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import { openDrives, writePrivate } from "@cfs/drives";
import type { OpenDrives } from "@cfs/drives";
import { AbandonableIo, DeviceIo, MirroredKv, readIdentity, RingIo } from "@cfs/storage";
import type { DriveKeys } from "@cfs/storage";
import { DriveRemains } from "@cfs/storage/remains";
import type { NodeSecrets } from "@cfs/trust";
import { openDriveKeys } from "../encrypted-places.ts";
import type { ServerOptions } from "../main.ts";
import { NodeRemains } from "../remains/node-remains.ts";
import { unlessDamaged } from "../remains/past-damage.ts";
import type { KeyGap } from "../remains/past-damage.ts";
import { AuthorityKeys } from "../trust/authority-secret.ts";
import { SecretsFiles } from "../trust/secrets-files.ts";
import { UnlistedNodes } from "../trust/unlisted-nodes.ts";
import type { RepairPlan } from "./plan.ts";
import { base64, recordsFrom } from "./survivor-calls.ts";
import type { Greeting, Order, ShardSource } from "./survivor-calls.ts";
import { markName } from "../repair-mark.ts";

export interface Decision {
  readonly order: Order;
  /** Only on the leader. */
  readonly plan: RepairPlan | null;
  /** The survivors that have not confirmed their order yet. */
  readonly waiting: readonly {
    readonly node: number;
    readonly nodeId: string;
    readonly address: string;
    readonly secrets: NodeSecrets | null;
  }[];
}

export interface Inventory extends ShardSource {
  readonly greeting: Greeting;
  readonly revokedIds: ReadonlySet<string>;
}

type DriveOptions = Pick<ServerOptions, "data" | "driveKey" | "degraded" | "home" | "authoritySecret">;

interface Parts {
  readonly io: AbandonableIo;
  readonly keys: DriveKeys;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

function mustOwn(data: readonly string[]): void {
  const identities = data.map((path) => `${path}/identity.json`).filter((path) => existsSync(path));
  if (identities.length === 0)
    throw new CfsError("NOT_FOUND", `this user finds no drive of cfs in ${data.join(", ")}`, {
      details: { next: "name the drives of a server that is left, as the user of that server" },
    });
  // The server could not open the new files, and its home has the secret of the authority.
  const other = identities.map((path) => statSync(path).uid).find((uid) => uid !== process.geteuid?.());
  if (other !== undefined)
    throw new CfsError("NOT_PERMITTED", `the drives belong to user ${other}`, {
      details: { next: `run it as the user of the server: sudo -H -u '#${other}' cfs repair …` },
    });
}

export class OwnSurvivor {
  readonly parts: Parts;
  readonly drives: OpenDrives;
  readonly paths: readonly string[];
  readonly secretsFiles: SecretsFiles;
  readonly authority: AuthorityKeys;
  secrets: NodeSecrets | null = null;
  decision: Decision | null = null;
  workPath = "";
  #stack = new AsyncDisposableStack();

  private constructor(parts: Parts, drives: OpenDrives, { home, authoritySecret: file }: DriveOptions) {
    this.parts = parts;
    this.drives = drives;
    this.paths = drives.list.map(({ path }) => path);
    this.secretsFiles = new SecretsFiles({ ...parts, paths: () => this.paths });
    this.authority = new AuthorityKeys(parts.random, { home, file, clusterId: drives.clusterId });
  }

  static async open(server: DriveOptions): Promise<OwnSurvivor> {
    mustOwn(server.data);
    await using stack = new AsyncDisposableStack();
    const machine = { clock: systemClock(), random: systemRandom(), logger: silentLogger };
    const io = stack.use(new DeviceIo({ ...machine, io: await RingIo.open({ poolBytes: 64 << 20, threadCount: 8 }) }));
    const keys = await openDriveKeys({ ...machine, io }, server);
    const parts = { ...machine, keys, io: new AbandonableIo(keys.io) };
    const drives = stack.adopt(await openDrives(parts, server.data, { isDegraded: server.degraded }), (open) => open.close());
    const own = new OwnSurvivor(parts, drives, server);
    own.secrets = await own.secretsFiles.read(drives);
    own.decision = await own.#readDecision();
    await own.#removeWork();
    stack.defer(() => own.#removeWork());
    const free = await Promise.all(own.paths.map((path) => parts.io.freeBytes(path)));
    own.workPath = `${own.paths.find((path) => existsSync(`${path}/repair/new`)) ?? own.paths[free.indexOf(Math.max(...free))]}/repair`;
    own.#stack = stack.move();
    return own;
  }

  async #removeWork(): Promise<void> {
    if (this.decision === null) for (const path of this.paths) await rm(`${path}/repair`, { recursive: true, force: true });
  }

  async #readDecision(): Promise<Decision | null> {
    const marks = this.paths.map((path) => `${path}/${markName}`).filter((path) => existsSync(path));
    const read = await Promise.allSettled(
      marks.map(async (path) => JSON.parse(this.parts.keys.openText(path, await readFile(path, "utf8"))) as Decision),
    );
    const [newest = null] = read
      .flatMap((one) => (one.status === "fulfilled" ? one.value : []))
      .sort((one, other) => one.waiting.length - other.waiting.length);
    if (newest === null && marks.length > 0)
      throw new CfsError("CORRUPT", `${marks[0]} is damaged`, { details: { next: "see docs/operating/disasters.md" } });
    return newest;
  }

  /** Durable when it resolves. Null lets the server start. */
  async decide(decision: Decision | null): Promise<void> {
    this.decision = decision ?? this.decision;
    for (const path of this.paths) {
      const mark = `${path}/${markName}`;
      await (decision === null ? rm(mark, { force: true }) : writePrivate(mark, this.parts.keys.sealText(mark, JSON.stringify(decision))));
      await this.parts.io.syncDirectory(path);
    }
    this.decision = decision;
  }

  /** A scratch store, encrypted like its drive. It closes with `stack`. */
  async openStore(name: string, stack: AsyncDisposableStack): Promise<MirroredKv> {
    const { clock, logger: log, keys } = this.parts;
    const listener = { onMemberFailed: (): void => undefined, onResync: (): void => undefined };
    const store = await MirroredKv.open({ clock, log }, [`${this.workPath}/${name}`], listener, {
      storeId: this.drives.nodeId,
      keyOf: (path) => keys.stateKeyOf(path),
    });
    store.endWaitsForSpace();
    return stack.adopt(store, () => store.close());
  }

  /** After a decision the drives are half replaced, and offer nothing. */
  async inventory(onNote: (text: string) => void): Promise<Inventory> {
    const { clusterId, nodeId, node, list } = this.drives;
    const found = await Promise.all(
      list.map(async ({ path }) => DriveRemains.open(this.parts.keys, path, await readIdentity(this.parts.io, path))),
    );
    const remains = this.decision === null ? this.#stack.use(await NodeRemains.open(found, `${this.workPath}/old`, onNote)) : null;
    const key = this.secrets?.authorityKey ?? null;
    await this.authority.unlock(key);
    const first = remains?.replicas.get(0)?.machine.state;
    const nodes = first?.superblock()?.nodes ?? [];
    const members = first && new UnlistedNodes({ book: first.trust(), nodes, auditLine: (of, seq) => first.auditLine(of, seq) });
    return {
      revokedIds: members?.revokedIds() ?? new Set(),
      greeting: {
        clusterId,
        nodeId,
        node,
        driveIds: list.map(({ driveId }) => driveId),
        nodes,
        replicas: [...(remains?.replicas.values() ?? [])].map(({ facts }) => facts),
        hasLoss: remains === null || remains.hasLoss || !remains.hasState,
        canIssue: this.secrets === null || this.authority.keyOf(key) !== null,
        isBound: remains === null,
      },
      records: ({ shard, begin }) => recordsFrom(remains?.replicas.get(shard)?.machine.space, begin),
      soundRecords: async ({ shard, begin }) => {
        const gaps: KeyGap[] = [];
        return {
          records: await recordsFrom(
            remains?.soundRecords(shard, (gap) => void gaps.push(gap)),
            begin,
          ),
          gaps,
        };
      },
      payload: async ({ shard, ...position }) => {
        const bytes = await unlessDamaged(() => remains?.readPayload(shard, position));
        return bytes ? base64(bytes) : null;
      },
    };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync();
  }
}

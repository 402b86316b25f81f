/** Two simulated sites that share `/p`, and the link between them. */
import { hash } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import { standardRules } from "@cfs/sites";
import type { Replica, ReplicaRules, SiteConflict } from "@cfs/sites";
import { pagesOf } from "@cfs/vfs";
import type { LiveTree } from "@cfs/vfs";
import type { Simulation } from "../engine/simulation.ts";
import type { PathShell } from "../mount/path-shell.ts";
import { SafetyViolation } from "../violation.ts";
import { SimSite } from "./sim-site.ts";
import type { SiteVariant } from "./sim-site.ts";

export interface Seen {
  readonly path: string;
  /** All that must be equal on both sites. A hard link shows the first path of its inode. */
  readonly line: string;
  readonly text: string;
}

/** The first 32 MiB. */
export async function textOf(tree: LiveTree, { ino, kind, sizeBytes, target }: Inode): Promise<string> {
  let text = Buffer.from(target ?? []).toString("latin1");
  for (let at = 0; kind === "file" && at < Math.min(sizeBytes, 32 << 20); at += 1 << 20) {
    const read = await tree.read(ino, at, 1 << 20);
    text += Buffer.concat(read.parts).toString("latin1");
    read.release();
  }
  return text;
}

async function readTree(tree: LiveTree, top: InodeNumber): Promise<Seen[]> {
  const seen: Seen[] = [];
  const firstPaths = new Map<InodeNumber, string>();
  const visit = async (inode: Inode, path: string): Promise<void> => {
    const { ino, kind, mode, uid, gid, rdev, mtimeSec, mtimeNsec } = inode;
    if (!firstPaths.has(ino)) firstPaths.set(ino, path);
    const text = await textOf(tree, inode);
    let line = `${path}=${firstPaths.get(ino)} ${kind} ${mode.toString(8)} ${uid}:${gid} ${rdev} ${mtimeSec}.${mtimeNsec}`;
    for (const name of inode.xattrNames.filter((one) => !/^(system|trusted)\.cfs\./.test(one)))
      line += ` ${name}=${Buffer.from((await tree.xattr(ino, name)) ?? []).toString("hex")}`;
    seen.push({ path, text, line: kind === "directory" ? line : `${line} ${inode.sizeBytes} ${hash("md5", text).slice(0, 8)}` });
    for await (const entries of pagesOf(tree, inode, false))
      for (const entry of entries) if (!/^\.cfs-(sites|conflicts)$/.test(entry.name)) await visit(entry.inode, `${path}/${entry.name}`);
  };
  await visit(await tree.existing(top), "");
  return seen;
}

export class SitePair {
  readonly sim: Simulation;
  readonly a: SimSite;
  readonly b: SimSite;
  readonly sites: readonly SimSite[];
  isCut = false;
  /** Of one way. */
  delayUs = 5_000;
  /** 0: no limit. With a limit, replies keep the order of their requests. */
  bytesPerSec = 0;
  /** May change a reply on its way. */
  onReply: (reply: Uint8Array) => Uint8Array = (reply) => reply;
  #freeAtUs = 0;
  readonly #orders = new WeakMap<Replica, Promise<Uint8Array>>();

  constructor(sim: Simulation, serverCount = 1, rules: ReplicaRules = standardRules, variants: readonly SiteVariant[] = []) {
    const parts = { sim, rules, serverCount, ask: (from: SimSite, request: Uint8Array) => this.#ask(from, request) };
    this.sim = sim;
    this.a = new SimSite(parts, true, variants[0]);
    this.b = new SimSite(parts, false, variants[1]);
    this.sites = [this.a, this.b];
  }

  #ask(from: SimSite, request: Uint8Array): Promise<Uint8Array> {
    const [to, { process }, { sim }] = [from === this.a ? this.b : this.a, from.host, this];
    const [{ life }, { replica }] = [process, to];
    const isUp = (): boolean => !this.isCut && replica !== null && to.replica === replica;
    return new Promise((resolve, reject) => {
      let isOver = false;
      const watch = (): void => {
        if (!isUp()) reject(new CfsError("UNREACHABLE", "the link is down"));
        else if (!isOver) process.after(100_000, watch);
      };
      const deliver = (reply: Uint8Array): void => {
        if (process.life !== life || !process.isUp) return;
        to.answeredBytes += reply.length;
        this.#freeAtUs = Math.max(this.#freeAtUs, sim.nowUs) + Math.floor((reply.length * 1e6) / (this.bytesPerSec || Infinity));
        process.after(this.#freeAtUs - sim.nowUs + this.delayUs, () => {
          isOver = true;
          if (isUp()) resolve(this.onReply(reply));
          else watch();
        });
      };
      process.after(this.delayUs, () => {
        watch();
        if (replica === null || !isUp()) return;
        const answer = replica.answer(request);
        const ordered = this.bytesPerSec === 0 ? answer : (this.#orders.get(replica) ?? answer).then(() => answer);
        this.#orders.set(replica, ordered);
        ordered.then(deliver, (reason: unknown) => sim.fail(reason));
      });
    });
  }

  pass(seconds: number): Promise<void> {
    return this.sim.run(this.sim.nowUs + Math.ceil(seconds * 1e6));
  }

  async until(isReached: () => boolean, what: string): Promise<void> {
    await this.sim.run(this.sim.nowUs + 120e6, isReached);
    if (isReached()) return;
    const states = this.sites.map(({ replica }) => replica?.status()).map((one) => `${one?.phase} ${one?.round} ${one?.problem?.message}`);
    throw new SafetyViolation("progress", `still waiting for ${what}: ${states.join("; ")}`);
  }

  async finish<Result>(work: Promise<Result>): Promise<Result> {
    let isOver = false;
    const end = (): unknown => (isOver = true);
    work.then(end, end);
    await this.until(() => isOver, "a call");
    return work;
  }

  /** Runs until the work is done and durable. */
  on<Result>(site: SimSite, work: (shell: PathShell) => Promise<Result>): Promise<Result> {
    return this.finish(work(site.shell).then(async (result) => (await site.mounted.vfs.syncAll(), result)));
  }

  /** The clusters, without replication. */
  async boot(): Promise<void> {
    for (const site of this.sites) for (const server of site.servers.list) server.start();
    await this.until(() => this.sites.every(({ servers }) => servers.unsettled === null), "the servers");
    for (const { user } of this.sites) user.start();
    await this.until(() => this.sites.every(({ user }) => user.mounted !== null), "the mounts");
    for (const site of this.sites) {
      for (const path of ["p", "out"]) await this.on(site, (shell) => shell.mkdir(path));
      site.settings = { ...site.settings, root: (await this.on(site, (shell) => shell.stat("p"))).ino };
    }
  }

  connect(isOneWay = false): void {
    for (const site of this.sites) {
      if (isOneWay) site.settings = { ...site.settings, role: site === this.a ? "source" : "copy" };
      site.host.start();
    }
  }

  /** Mends the link, and runs until both sites have said for a while that they are in sync. */
  async settle(): Promise<void> {
    this.isCut = false;
    let sinceUs = this.sim.nowUs;
    await this.until(() => {
      if (!this.sites.every(({ replica }) => replica?.status().isInSync)) sinceUs = this.sim.nowUs;
      return this.sim.nowUs > sinceUs + 700_000;
    }, "the sites to be in sync");
  }

  read(site: SimSite, path?: string): Promise<Seen[]> {
    return this.on(site, async (shell) =>
      readTree(site.mounted.vfs.liveTree, path === undefined ? site.settings.root : (await shell.stat(path)).ino),
    );
  }

  conflicts(site: SimSite): Promise<SiteConflict[]> {
    return this.finish((site.replica as Replica).conflicts(10_000));
  }

  /** 0 is no limit. */
  async setQuota(site: SimSite, bytes: number, inodes: number, path = "p"): Promise<void> {
    const account = { kind: "directory", id: (await this.on(site, (shell) => shell.stat(path))).ino } as const;
    const none = { soft: 0, overSinceSec: 0 };
    const quota = { ...account, bytes: { ...none, hard: bytes }, inodes: { ...none, hard: inodes }, graceSec: 0 };
    await this.finish(site.engine.quotas.set(account, `/${path}`, () => quota));
  }

  async mustBeEqual(): Promise<void> {
    const linesOf = async (site: SimSite): Promise<Set<string>> => new Set((await this.read(site)).map(({ line }) => line));
    const [a, b] = [await linesOf(this.a), await linesOf(this.b)];
    const [onlyA, onlyB] = [[...a].filter((line) => !b.has(line)), [...b].filter((line) => !a.has(line))];
    if (onlyA.length + onlyB.length > 0)
      throw new SafetyViolation("quiet sites are equal", `only a has [${onlyA.join()}], only b has [${onlyB.join()}]`);
    const draft = [...a].find((line) => /\/\.cfs-(draft-)?site-|\.replaced-/.test(line));
    if (draft !== undefined) throw new SafetyViolation("no draft stays", draft);
  }
}

/** A pair of simulated sites for tests that tell one story each. */
import type { Replica, Verification } from "@cfs/sites";
import { Simulation } from "../engine/simulation.ts";
import type { PathShell } from "../mount/path-shell.ts";
import type { SimSite } from "./sim-site.ts";
import { SitePair } from "./site-pair.ts";

export type SiteWork = (shell: PathShell) => Promise<unknown>;

/** Commands such as "write f text", in the shared directory. */
export function script(...lines: string[]): SiteWork {
  return async (shell) => {
    for (const [verb, path, word = ""] of lines.map(
      (line) => line.split(" ") as ["write" | "append" | "rename" | "link" | "chmod", string, string?],
    )) {
      if (verb === "chmod") await shell.change(`p/${path}`, { mode: Number.parseInt(word, 8) });
      else await shell[verb](`p/${path}`, verb === "rename" || verb === "link" ? `p/${word}` : word);
    }
  };
}

export class SiteBed extends SitePair {
  static async booted(): Promise<SiteBed> {
    const bed = new SiteBed(new Simulation({ seed: 1 }));
    await bed.boot();
    return bed;
  }

  static async with(...lines: string[]): Promise<SiteBed> {
    const bed = await SiteBed.booted();
    bed.connect();
    await bed.change(bed.a, script(...lines));
    return bed;
  }

  async change(site: SimSite, work: SiteWork): Promise<void> {
    await this.on(site, work);
    await this.settle();
    await this.mustBeEqual();
  }

  /** The second site writes later. */
  async apart(first: SimSite, early: string[], late: string[]): Promise<void> {
    this.isCut = true;
    await this.on(first, script(...early));
    await this.pass(0.5);
    await this.change(first === this.a ? this.b : this.a, script(...late));
  }

  files(site: SimSite = this.b): Promise<Record<string, string>> {
    return this.on(site, (shell) => shell.tree("p"));
  }

  async listed(site: SimSite): Promise<string[]> {
    const lines: string[] = [];
    for (const { kind, path, winner, keptPath } of await this.conflicts(site))
      lines.push(`${kind} ${path} ${winner} ${keptPath === null ? "" : (await this.read(site, keptPath.slice(1)))[0]?.text}`.trim());
    return lines.sort();
  }

  async decide(site: SimSite, keep: "mine" | "theirs"): Promise<void> {
    for (const { id } of await this.conflicts(site)) await this.finish((site.replica as Replica).resolve(id, keep));
  }

  verify(): Promise<Verification> {
    return this.finish((this.b.replica as Replica).verify(new AbortController().signal));
  }

  fill(path: string, offsetBytes: number, lengthBytes: number): SiteWork {
    const bytes = Buffer.alloc(lengthBytes, `${this.sim.nowUs},`);
    return async (shell) => {
      const handle = await shell.open(`p/${path}`);
      await shell.vfs.write(handle, offsetBytes, bytes, { killSetId: false, fromPageCache: false });
      await shell.vfs.release(handle);
    };
  }
}

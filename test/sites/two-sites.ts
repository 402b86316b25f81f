/** Two clusters with certificates, in networks of their own, and a long path between them. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import type { SiteInfo, SiteStatusReply } from "@cfs/api";
import { run } from "@cfs/testkit";
import { buildC } from "@cfs/testkit/posix";
import { Network } from "../troubles/network.ts";
import type { Server } from "../troubles/server.ts";
import { environmentOf, Site, withSite } from "../troubles/site.ts";

export interface Path {
  readonly roundTripMs: number;
  readonly lostPerMillion: number;
  readonly megabitsPerSec: number;
}

export interface TwoSites {
  readonly near: Site;
  readonly far: Site;
  /** All packets between the sites are lost, and nobody is told. */
  readonly cut: () => Promise<unknown>;
  readonly repair: () => Promise<unknown>;
}

export interface Refusal {
  readonly error: { readonly code: string; readonly message: string; readonly next?: string };
}

/** What `cfs admin …` prints with any exit code. Only the first host has a certificate for it. */
export async function admin<Result>({ servers }: Site, line: string): Promise<Result & { readonly exitCode: number }> {
  const { host, program, environment } = servers[0] as Server;
  const { address } = servers.find(({ isRunning }) => isRunning) as Server;
  const words = host.enter([...program, "admin", ...line.split(" "), "--json", "--server", address]);
  const { code, stdout } = await run("nsenter", words, { env: environment, timeoutMs: 600_000 });
  return { ...(JSON.parse(stdout) as Result), exitCode: code };
}

export async function mustAdmin<Result>(site: Site, line: string): Promise<Result> {
  const result = await admin<Result>(site, line);
  if (result.exitCode !== 0) throw new Error(`cfs admin ${line}: ${JSON.stringify(result)}`);
  return result;
}

export async function statusOf(site: Site, path: string): Promise<SiteInfo | undefined> {
  return (await admin<Partial<SiteStatusReply>>(site, `site status ${path}`)).sites?.[0];
}

export async function share({ near, far }: TwoSites, path: string, flags = ""): Promise<void> {
  const { token } = await mustAdmin<{ token: string }>(near, `site token ${path}`);
  await mustAdmin(far, `site add ${path} --token ${token} ${flags}`.trim());
}

export function withTwoSites(path: Path, body: (sites: TwoSites) => Promise<void>): Promise<void> {
  const program = buildC({ name: "long-path", sources: [fileURLToPath(new URL("src/long-path.c", import.meta.url))] });
  return withSite(async (near) => {
    const env = environmentOf(near.base);
    const far = new Site(near.base, await Network.start(env, 100));
    const [here, there] = [near.network.bridge, far.network.bridge];
    const figures = [path.roundTripMs / 2, path.lostPerMillion, path.megabitsPerSec].map(String);
    const carrier = spawn("nsenter", here.enter([program, "near", "far", ...figures]), { env, stdio: ["ignore", "pipe", "inherit"] });
    await Promise.race([once(carrier.stdout, "data"), once(carrier, "exit")]);
    const plug = (device: string): string[] => `ip link set ${device} up master switch txqueuelen 10000`.split(" ");
    const repair = (): Promise<string> => here.must(plug("near"));
    await here.must(["ip", "link", "set", "far", "netns", String(there.pid)]);
    await Promise.all([there.must(plug("far")), repair()]);
    await body({ near, far, repair, cut: () => here.must("ip link set near nomaster".split(" ")) });
    far.checkServers();
  });
}

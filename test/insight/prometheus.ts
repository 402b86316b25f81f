/** A Prometheus with the configuration that cfs ships, for the targets of a test. */
import { ok } from "node:assert/strict";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "@cfs/testkit";
import type { Site } from "../nfs/site.ts";

export const deployFolder: string = join(import.meta.dirname, "../../deploy");

export interface Sample {
  readonly metric: Readonly<Record<string, string>>;
  readonly value: readonly [number, string];
}

export class Prometheus {
  readonly #address: string;

  private constructor(address: string) {
    this.#address = address;
  }

  /** It ends with the site. Only its targets and intervals differ from the shipped file. */
  static async start(site: Site, servers: readonly string[], frontEnds: readonly string[]): Promise<Prometheus> {
    const [folder, port, lists] = [site.directory("prometheus"), await freePort(), [servers, frontEnds]];
    const config = readFileSync(join(deployFolder, "prometheus/prometheus.yml"), "utf8")
      .replaceAll(/targets: .*/g, () => `targets: ${JSON.stringify(lists.shift() ?? [])}`)
      .replaceAll("_interval: 15s", "_interval: 1s");
    ok(lists.length === 0, "the configuration has a list of targets for each job");
    writeFileSync(join(folder, "prometheus.yml"), config);
    copyFileSync(join(deployFolder, "prometheus/cfs.rules.yml"), join(folder, "cfs.rules.yml"));
    const flags = [
      `--config.file=${folder}/prometheus.yml`,
      `--storage.tsdb.path=${folder}/data`,
      `--web.listen-address=127.0.0.1:${port}`,
    ];
    // A service counts as started at its first output.
    await site.service(["sh", "-c", 'exec prometheus "$@" 2>&1', "sh", ...flags], port);
    return new Prometheus(`127.0.0.1:${port}`);
  }

  async api<Data>(path: string, parameters: Readonly<Record<string, string>> = {}): Promise<Data> {
    const response = await fetch(`http://${this.#address}/api/v1/${path}?${new URLSearchParams(parameters).toString()}`);
    const text = await response.text();
    ok(response.ok, `${JSON.stringify(parameters)}: ${text}`);
    return (JSON.parse(text) as { data: Data }).data;
  }

  async query(query: string): Promise<readonly Sample[]> {
    return (await this.api<{ result: Sample[] }>("query", { query })).result;
  }
}

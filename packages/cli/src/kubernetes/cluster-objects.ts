/**
 * What the servers keep in Kubernetes: a Secret with the secret of the authority, and a ConfigMap
 * with its fingerprint. The pods make both, so no release of Helm owns them.
 *
 * Invariant: no pod changes an existing Secret, or the ConfigMap of another cluster.
 */
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { CfsError } from "@cfs/core";
import { z } from "zod";
import type { KubeApi } from "./kube-api.ts";

export interface Published {
  readonly clusterId: string;
  /** The fingerprints of the authorities, with commas. There are two during a rotation. */
  readonly authority: string;
}

const secretKey = "authority.secret";
const secretShape = z.object({ data: z.object({ [secretKey]: z.string() }) });
const publishedShape = z.object({ data: z.object({ clusterId: z.string(), authority: z.string() }) });

export class ClusterObjects {
  readonly name: string;
  /** The copy of the secret that the server reads. */
  readonly secretPath: string;
  readonly #api: KubeApi;
  readonly #base: string;

  constructor(api: KubeApi, name: string, secretPath: string) {
    this.#api = api;
    this.name = name;
    this.secretPath = secretPath;
    this.#base = `/api/v1/namespaces/${api.namespace}`;
  }

  async published(): Promise<Published | null> {
    return (await this.#api.get(`${this.#base}/configmaps/${this.name}`, publishedShape))?.data ?? null;
  }

  async publish(data: Published): Promise<void> {
    const before = await this.published();
    if (before === null) return this.#api.create(`${this.#base}/configmaps`, { metadata: { name: this.name }, data });
    if (before.clusterId !== data.clusterId) {
      const next = "give this pod the right drives, or delete the ConfigMap if that cluster is gone";
      const text = `the ConfigMap ${this.name} is of cluster ${before.clusterId}, and these drives of ${data.clusterId}; ${next}`;
      throw new CfsError("INVALID", text);
    }
    if (before.authority !== data.authority) await this.#api.patch(`${this.#base}/configmaps/${this.name}`, { data });
  }

  get hasSecret(): boolean {
    return existsSync(this.secretPath);
  }

  /** Copies the Secret to the file. A Secret that was deleted comes back from the file. */
  async followSecret(): Promise<void> {
    const found = await this.#api.get(`${this.#base}/secrets/${this.name}`, secretShape);
    if (found === null) return this.hasSecret ? this.#createSecret(readFileSync(this.secretPath)) : undefined;
    mkdirSync(dirname(this.secretPath), { recursive: true, mode: 0o700 });
    writeFileSync(`${this.secretPath}.new`, Buffer.from(found.data[secretKey], "base64"), { mode: 0o600 });
    renameSync(`${this.secretPath}.new`, this.secretPath);
  }

  /** For a new cluster. Kubernetes has the secret before anything is sealed with it. */
  async makeSecret(): Promise<void> {
    await this.#createSecret(Buffer.from(`${randomBytes(32).toString("base64url")}\n`));
    await this.followSecret();
  }

  #createSecret(secret: Buffer): Promise<void> {
    return this.#api.create(`${this.#base}/secrets`, { metadata: { name: this.name }, data: { [secretKey]: secret.toString("base64") } });
  }
}

/** A server with an origin that also meets another store, or is one. */
import { writeFile } from "node:fs/promises";
import { MockBucket } from "@cfs/object-store/testing";
import type { Credentials } from "@cfs/s3/testing";
import { freePort, withNodes } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { vi } from "vitest";
import type { Service } from "../nfs/site.ts";
import { firstKey } from "../s3/hosted-site.ts";
import type { Ask } from "../s3/plain-client.ts";
import { send } from "../s3/site.ts";
import { OriginBed } from "./origin-bed.ts";

/** For a server that meets two stores. Its profile "other" has the keys of one. */
export async function withKeys(
  other: Credentials,
  env: object,
  flags: readonly string[],
  body: (bed: OriginBed) => Promise<void>,
): Promise<void> {
  using bucket = await MockBucket.start();
  const prepare = async ({ logPath }: TestNode) => {
    const keys = `${logPath}.keys`;
    await writeFile(keys, `[other]\naws_access_key_id = ${other.accessKeyId}\naws_secret_access_key = ${other.secretAccessKey}\n`);
    for (const [name, value] of Object.entries({ ...MockBucket.env, ...env, AWS_SHARED_CREDENTIALS_FILE: keys })) vi.stubEnv(name, value);
  };
  await withNodes({ nodes: 1, drives: 1, prepare, serverFlags: ["--shards", "2", ...flags] }, (cluster) =>
    body(new OriginBed(cluster, bucket)),
  );
}

/** The server runs an S3 gateway. */
export async function withGateway(body: (bed: OriginBed, ask: Ask, endpoint: string) => Promise<void>): Promise<void> {
  const gateway = { port: await freePort() } as Service;
  const env = { CFS_S3_ACCESS_KEY: firstKey.accessKeyId, CFS_S3_SECRET_KEY: firstKey.secretAccessKey, CFS_S3_BUCKET: "box" };
  await withKeys(firstKey, env, ["--no-index", "--s3", `127.0.0.1:${gateway.port}`], (bed) =>
    body(bed, (request) => send(gateway, firstKey, request), `http://127.0.0.1:${gateway.port}`),
  );
}

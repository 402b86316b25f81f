/** Servers that run their own S3 gateway, with the first key and the bucket `box`. */
import { freePort } from "@cfs/testkit";
import type { Credentials, RawResponse } from "@cfs/s3/testing";
import type { Service } from "../nfs/site.ts";
import { S3Site, send } from "./site.ts";

export const firstKey: Credentials = { accessKeyId: "admin", secretAccessKey: "the/first+secret" };

export class HostedSite extends S3Site {
  constructor() {
    super();
    // No client may find another account, or another way out.
    for (const name of Object.keys(this.env)) if (/^AWS_|_proxy$/i.test(name)) this.env[name] = undefined;
    Object.assign(this.env, {
      CFS_S3_ACCESS_KEY: firstKey.accessKeyId,
      CFS_S3_SECRET_KEY: firstKey.secretAccessKey,
      CFS_S3_BUCKET: "box",
      AWS_ACCESS_KEY_ID: firstKey.accessKeyId,
      AWS_SECRET_ACCESS_KEY: firstKey.secretAccessKey,
      AWS_EC2_METADATA_DISABLED: "true",
    });
  }

  /** The port of the result is that of the gateway. */
  async serve(verb: "start" | "init", ...more: readonly string[]): Promise<Service> {
    const port = await freePort();
    this.address ||= `127.0.0.1:${await freePort()}`;
    const flags = ["--data", this.directory("drive"), "--listen", this.address, "--no-index", "--json", "--s3", `127.0.0.1:${port}`];
    return this.start(["server", verb, ...flags, ...more], port);
  }
}

export function put(gateway: Service, key: string, body: string, headers: Record<string, string> = {}): Promise<RawResponse> {
  return send(gateway, firstKey, { method: "PUT", path: `/box/${key}`, body, headers });
}

/** The text, or the code of the error. */
export function get(gateway: Service, key: string, credentials: Credentials = firstKey): Promise<string> {
  return send(gateway, credentials, { path: `/box/${key}` }).then(
    ({ code, text }) => code || text,
    (reason: unknown) => String((reason as NodeJS.ErrnoException).code),
  );
}

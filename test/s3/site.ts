/** S3 gateways and their servers as real processes, and signed requests to them. */
import { cacheFlagsOf, freePort } from "@cfs/testkit";
import { sendWire, wireRequest } from "@cfs/s3/testing";
import type { Credentials, RawRequest, RawResponse } from "@cfs/s3/testing";
import { Site } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";

export class S3Site extends Site {
  /** HOST:PORT of the server that commands ask. */
  address = "";

  /** A server with certificates. It knows the drive afterwards, so `restart` starts it again. */
  async cluster(more: readonly string[] = []): Promise<{ readonly server: Service; readonly restart: () => Promise<Service> }> {
    const port = await freePort();
    this.address = `127.0.0.1:${port}`;
    const flags = ["--data", this.directory("drive"), "--listen", this.address, "--json", ...more];
    return { server: await this.start(["server", "init", ...flags], port), restart: () => this.start(["server", "start", ...flags], port) };
  }

  /** `words` have spaces between them. */
  async admin<Reply>(words: string): Promise<Reply> {
    return JSON.parse(await this.cfs("admin", ...words.split(" "), "--server", this.address, "--json")) as Reply;
  }

  async key(flags: string): Promise<Credentials> {
    const { accessKey, secretKey } = await this.admin<{ accessKey: string; secretKey: string }>(`key create ${flags}`);
    return { accessKeyId: accessKey, secretAccessKey: secretKey };
  }

  /** `home`: of another user, who needs a token among the flags. */
  async s3(flags: readonly string[] = [], home: string = this.base): Promise<Service> {
    const port = await freePort();
    return this.start(["gateway", "s3", "--server", this.address, "--listen", `${port}`, ...flags], port, [`HOME=${home}`]);
  }

  async mount(...flags: readonly string[]): Promise<string> {
    await this.cfs("mount", ...cacheFlagsOf(this.directory("mnt")), ...flags, "--server", this.address, this.directory("mnt"));
    return this.directory("mnt");
  }
}

export async function send({ port }: Service, credentials: Credentials | null, request: RawRequest): Promise<RawResponse> {
  return sendWire(port, await wireRequest(request, { host: `127.0.0.1:${port}`, credentials, signingDate: new Date() }));
}

/** An API server of Kubernetes that only keeps objects, for pods that are plain processes. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { Server } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";

const bearer = "token-of-the-test";

export class SmallApi implements AsyncDisposable {
  /** By path. */
  readonly objects = new Map<string, object>();
  readonly #server: Server;

  private constructor(directory: string) {
    const [key, cert] = ["api.key", "api.crt"].map((name) => readFileSync(join(directory, name)));
    this.#server = createServer({ key, cert }, (request, response) => {
      const { method = "", url = "", headers } = request;
      const answer = (body: unknown): void => {
        const status = headers.authorization === `Bearer ${bearer}` ? this.#change(method, url, body as object) : 401;
        response.writeHead(status).end(JSON.stringify((status === 200 && this.objects.get(url)) || {}));
      };
      if (method === "GET") answer({});
      else json(request).then(answer, () => response.destroy());
    });
  }

  /** `directory` gets the files of a service account of the namespace "test". */
  static async start(directory: string): Promise<SmallApi> {
    // The pods get only the intermediate authority.
    for (const [name, signer] of [["root"], ["ca", "root"], ["api", "ca"]]) {
      const words = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ${name}.key -out ${name}.crt -subj /CN=${name}`;
      const signed = signer === undefined ? [] : ["-CA", `${signer}.crt`, "-CAkey", `${signer}.key`];
      execFileSync("openssl", [...words.split(" "), ...signed, "-addext", "subjectAltName=IP:127.0.0.1"], {
        cwd: directory,
        stdio: "ignore",
      });
    }
    writeFileSync(join(directory, "token"), bearer);
    writeFileSync(join(directory, "namespace"), "test");
    const api = new SmallApi(directory);
    await once(api.#server.listen(0, "127.0.0.1"), "listening");
    return api;
  }

  get env(): NodeJS.ProcessEnv {
    return { KUBERNETES_SERVICE_HOST: "127.0.0.1", KUBERNETES_SERVICE_PORT: String((this.#server.address() as AddressInfo).port) };
  }

  #change(method: string, url: string, body: { readonly metadata?: { readonly name: string } }): number {
    const path = method === "POST" ? `${url}/${body.metadata?.name}` : url;
    const before = this.objects.get(path);
    if (method === "POST" && before !== undefined) return 409;
    if (method !== "POST" && before === undefined) return 404;
    this.objects.set(path, { ...before, ...body });
    return 200;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await this.#server[Symbol.asyncDispose]();
  }
}

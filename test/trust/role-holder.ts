/** A user with a certificate, who makes any call by its name: over gRPC, or as a browser does. */
import { adminService, dashboardService, maintenanceService, trustService } from "@cfs/api";
import { CfsError, systemClock } from "@cfs/core";
import { addressOf, clusterSecurity, UnaryClient } from "@cfs/rpc";
import type { ServerStreamMethod, UnaryMethod } from "@cfs/rpc";
import { CredentialStore } from "@cfs/trust";
import type { ClientCredentials } from "@cfs/trust";

type AnyMethod = UnaryMethod<unknown, unknown> | ServerStreamMethod<unknown, unknown>;

export const methods: ReadonlyMap<string, AnyMethod> = new Map(
  [adminService, trustService, dashboardService, maintenanceService].flatMap((service) => Object.entries(service) as [string, AnyMethod][]),
);

const clock = systemClock();
const options = { timeoutMs: 60_000 };

export class RoleHolder {
  readonly home: string;
  readonly #server: string;

  constructor(home: string, server: string) {
    this.home = home;
    this.#server = server;
  }

  /** A stream gives the list of its messages. */
  async call<Reply>(name: string | AnyMethod, request: object = {}): Promise<Reply> {
    const method = typeof name === "string" ? (methods.get(name) as AnyMethod) : name;
    const own = new CredentialStore(this.home).all()[0] as ClientCredentials;
    await using client = await UnaryClient.open(
      { clock, security: clusterSecurity(clock, own.clusterId, own) },
      addressOf(this.#server),
      options,
    );
    return (await (method.kind === "unary"
      ? client.call(method, request, options)
      : Array.fromAsync(client.stream(method, request, options)))) as Reply;
  }

  /** The reply or the error, as text. */
  hear(name: string | AnyMethod, request: object = {}): Promise<string> {
    return this.call(name, request).then(JSON.stringify, (reason: unknown) => {
      const { code, text, details } = CfsError.from(reason);
      return `${code}: ${text} ${JSON.stringify(details)}`;
    });
  }

  async link(): Promise<string> {
    return (await this.call<{ url: string }>("link")).url;
  }

  /** Returns what `hear` is for the dashboard. */
  async signIn(): Promise<(name: string) => Promise<string>> {
    const { origin, hash } = new URL(await this.link());
    const post = (name: string, body: object, more = {}): Promise<Response> =>
      fetch(`${origin}/dashboard/api/${name}`, {
        method: "POST",
        headers: { origin, "content-type": "application/json", ...more },
        body: JSON.stringify(body),
      });
    const entered = await post("sign-in", { secret: hash.slice(1) });
    const secrets = {
      cookie: entered.headers.getSetCookie()[0]?.split(";")[0],
      "x-cfs-proof": ((await entered.json()) as { proof: string }).proof,
    };
    return async (name) => (await post(name, {}, secrets)).text();
  }
}

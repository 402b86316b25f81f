/** A gateway in this process, on a server in memory, with clients of the AWS SDK. */
import { S3Client, type S3ClientConfig } from "@aws-sdk/client-s3";
import { type Clock, type InodeNumber, type Name, rootInode, silentLogger, systemClock, systemRandom } from "@cfs/core";
import { type MemoryRemote, MemoryServer } from "@cfs/testkit";
import { CachedVfs, type Remote } from "@cfs/vfs";
import type { AccessKey, KeyRing, S3Caller } from "../auth/caller.ts";
import { type Answer, S3Server, type S3ServerOptions } from "../http/s3-server.ts";
import { s3Service, type S3Service, type ServiceParts } from "../operations.ts";
import { type Credentials, type RawRequest, type RawResponse, sendWire, type WireRequest, wireRequest } from "./signed-requests.ts";

export interface TestUser {
  /** The default is 1000. The group has the same number unless `gid` is given. */
  readonly uid?: number;
  readonly gid?: number;
  readonly groups?: readonly number[];
  readonly isReadOnly?: boolean;
  readonly tenant?: string;
  readonly root?: InodeNumber;
}

export interface TestGatewayOptions {
  readonly memory?: MemoryServer;
  /** A session of a real engine, in place of the server in memory. The caller closes it. */
  readonly session?: Remote;
  /** Of the HTTP server and the operations. Clients sign with its time at their creation. */
  readonly clock?: Clock;
  /** Instead of all operations. */
  readonly service?: (parts: ServiceParts) => S3Service;
  readonly server?: Partial<S3ServerOptions>;
}

const region = "us-east-1";

async function bucketsRoot(vfs: CachedVfs): Promise<InodeNumber> {
  const [name, superuser] = ["buckets" as Name, { uid: 0, gid: 0, pid: 0, groups: null }];
  try {
    return (await vfs.lookup(rootInode, name, superuser)).attributes.ino;
  } catch {
    const node = { kind: "directory", mode: 0o1777, umask: 0, rdev: 0, target: null } as const;
    return (await vfs.makeNode(rootInode, name, node, superuser)).attributes.ino;
  }
}

export class TestGateway {
  readonly memory: MemoryServer;
  readonly remote: MemoryRemote;
  /** The gateway's own. Use that of `another()` as a mount. */
  readonly vfs: CachedVfs;
  /** `/buckets`, which belongs to root and has mode 1777. */
  root: InodeNumber = rootInode;
  readonly keys: Map<string, AccessKey> = new Map();
  /** Those of user 1000. */
  readonly credentials: Credentials;
  readonly answers: Answer[] = [];
  readonly #clock: Clock;
  readonly #owner = new AsyncDisposableStack();
  #server: S3Server | null = null;
  #client: S3Client | null = null;
  #keyCount = 0;

  private constructor(options: TestGatewayOptions) {
    this.memory = options.memory ?? new MemoryServer();
    this.#clock = options.clock ?? systemClock();
    this.remote = this.#owner.adopt(this.memory.connect(), (remote) => remote.close());
    const vfs = new CachedVfs({ remote: options.session ?? this.remote, clock: systemClock(), logger: silentLogger });
    this.vfs = this.#owner.adopt(vfs, () => vfs.close());
    this.credentials = this.addKey();
  }

  static async start(options: TestGatewayOptions = {}): Promise<TestGateway> {
    const gateway = new TestGateway(options);
    gateway.root = await bucketsRoot(gateway.vfs);
    const parts = { clock: gateway.#clock, random: systemRandom(), logger: silentLogger, region };
    const service = gateway.#owner.adopt((options.service ?? s3Service)(parts), (made) => made.close());
    const keys: KeyRing = {
      find: (accessKey) => gateway.keys.get(accessKey) ?? null,
      anonymous: () => gateway.callerOf({ uid: 65_534 }, null),
    };
    const server = await S3Server.listen(
      { ...parts, service, keys, onAnswer: (answer) => void gateway.answers.push(answer) },
      { host: "127.0.0.1", port: 0, region, domains: ["s3.test"], tls: null, ...options.server },
    );
    gateway.#server = gateway.#owner.adopt(server, () => server.close());
    return gateway;
  }

  get server(): S3Server {
    if (this.#server === null) throw new Error("the gateway has not started");
    return this.#server;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${this.server.port}`;
  }

  /** Acts as user 1000. */
  get client(): S3Client {
    this.#client ??= this.clientOf({});
    return this.#client;
  }

  /** A second gateway on the same files. It closes with this one. */
  async another(options: TestGatewayOptions = {}): Promise<TestGateway> {
    return this.#owner.use(await TestGateway.start({ clock: this.#clock, ...options, memory: this.memory }));
  }

  callerOf(user: TestUser, accessKey: string | null = "TEST"): S3Caller {
    const { uid = 1000, gid = uid, groups = [gid], isReadOnly = false, tenant = null, root = this.root } = user;
    return { accessKey, user: { uid, gid, pid: 0, groups }, vfs: this.vfs, root, tenant, isReadOnly };
  }

  addKey(user: TestUser = {}): Credentials {
    const accessKeyId = `TESTKEY${this.#keyCount++}`;
    const secretAccessKey = `secret/of+${accessKeyId}`;
    this.keys.set(accessKeyId, { secretKey: secretAccessKey, caller: () => this.callerOf(user, accessKeyId) });
    return { accessKeyId, secretAccessKey };
  }

  /** It does not repeat a request that fails. */
  clientOf(user: TestUser, config: S3ClientConfig = {}): S3Client {
    const own = { endpoint: this.endpoint, region, credentials: this.addKey(user), forcePathStyle: true, maxAttempts: 1 };
    const client = new S3Client({ ...own, systemClockOffset: this.#clock.wallTime().sec * 1000 - Date.now(), ...config });
    return this.#owner.adopt(client, () => client.destroy());
  }

  /** Null for `credentials` leaves the signature out. With `expiresIn` it presigns. */
  sign(raw: RawRequest, credentials: Credentials | null = this.credentials, expiresIn?: number): Promise<WireRequest> {
    const options = { host: `127.0.0.1:${this.server.port}`, credentials, signingDate: new Date(this.#clock.wallTime().sec * 1000) };
    return wireRequest(raw, expiresIn === undefined ? options : { ...options, expiresIn });
  }

  sendWire(wire: WireRequest): Promise<RawResponse> {
    return sendWire(this.server.port, wire);
  }

  async send(raw: RawRequest, credentials: Credentials | null = this.credentials): Promise<RawResponse> {
    return this.sendWire(await this.sign(raw, credentials));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#owner.disposeAsync();
  }
}

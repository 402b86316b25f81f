/** An NFSv3 client that sends exactly what a test says, and shows exactly what came back. */
import { programs, RpcClient, statusNumbers, XdrWriter } from "@cfs/nfs/testing";
import type { XdrReader } from "@cfs/nfs/testing";

/** A number is a word, a bigint is two, and a string has its length in front. */
export type Field = number | bigint | string | { readonly fixed: string };

const procedures =
  "NULL GETATTR SETATTR LOOKUP ACCESS READLINK READ WRITE CREATE MKDIR SYMLINK MKNOD REMOVE RMDIR RENAME LINK READDIR READDIRPLUS FSSTAT FSINFO PATHCONF COMMIT".split(
    " ",
  );

export function encode(...fields: readonly Field[]): XdrWriter {
  const writer = new XdrWriter();
  for (const field of fields) {
    if (typeof field === "number") writer.u32(field);
    else if (typeof field === "bigint") writer.bigint(field);
    else if (typeof field === "string") writer.string(field);
    else writer.fixed(field.fixed);
  }
  return writer;
}

export function statusName(number: number): string {
  return Object.entries(statusNumbers).find(([, value]) => value === number)?.[0] ?? String(number);
}

/** sattr3 */
export const withMode = (mode: number): Field[] => [1, mode, 0, 0, 0, 0, 0];
export const withSize = (size: bigint): Field[] => [0, 0, 0, 1, size, 0, 0];

export type Attributes = Record<"type" | "mode" | "nlink" | "uid" | "gid" | "size", number> & { readonly ctime: bigint };

export function readAttributes(reply: XdrReader): Attributes {
  const head = { type: reply.u32(), mode: reply.u32(), nlink: reply.u32(), uid: reply.u32(), gid: reply.u32(), size: reply.u64() };
  reply.skip(48);
  return { ...head, ctime: reply.bigint() };
}

/** Passes a post_op_attr. */
export function behindAttributes(reply: XdrReader): XdrReader {
  if (reply.bool()) readAttributes(reply);
  return reply;
}

function behindChange(reply: XdrReader): XdrReader {
  if (reply.bool()) reply.skip(24);
  return behindAttributes(reply);
}

function succeeded(reply: XdrReader): XdrReader {
  const status = reply.u32();
  if (status !== 0) throw new Error(statusName(status));
  return reply;
}

export class RawClient {
  readonly rpc: RpcClient;

  private constructor(rpc: RpcClient) {
    this.rpc = rpc;
  }

  static async connect({ port }: { readonly port: number }, uid = 0, localAddress = "127.0.0.1"): Promise<RawClient> {
    const rpc = await RpcClient.connect({ host: "127.0.0.1", port, localAddress, timeout: 0 });
    rpc.credentials = { uid, gid: uid, groups: [] };
    return new RawClient(rpc);
  }

  async mount(path: string): Promise<string> {
    return succeeded(await this.rpc.call(programs.mount, 3, 1, encode(path))).string();
  }

  /** Rejects with the name of the status. */
  async call(procedure: string, ...fields: Field[]): Promise<XdrReader> {
    return succeeded(await this.rpc.call(programs.nfs, 3, procedures.indexOf(procedure), encode(...fields)));
  }

  status(procedure: string, ...fields: Field[]): Promise<string> {
    return this.call(procedure, ...fields).then(
      () => "OK",
      (reason: unknown) => (reason as Error).message,
    );
  }

  /** Returns the handle of the new file. */
  async make(procedure: string, ...fields: Field[]): Promise<string> {
    const reply = await this.call(procedure, ...fields);
    reply.bool();
    return reply.string();
  }

  create(directory: string, name: string, mode = 0o644): Promise<string> {
    return this.make("CREATE", directory, name, 1, ...withMode(mode));
  }

  mkdir(directory: string, name: string, mode = 0o777): Promise<string> {
    return this.make("MKDIR", directory, name, ...withMode(mode));
  }

  async lookup(directory: string, name: string): Promise<string> {
    return (await this.call("LOOKUP", directory, name)).string();
  }

  async stat(file: string): Promise<Attributes> {
    return readAttributes(await this.call("GETATTR", file));
  }

  /** Returns the verifier. */
  async write(file: string, offset: number, data: string, stable = 0): Promise<bigint> {
    const reply = behindChange(await this.call("WRITE", file, BigInt(offset), data.length, stable, data));
    if (reply.u32() !== data.length || reply.u32() < stable) throw new Error("the write is incomplete");
    return reply.bigint();
  }

  async commit(file: string): Promise<bigint> {
    return behindChange(await this.call("COMMIT", file, 0n, 0)).bigint();
  }

  async read(file: string): Promise<string> {
    for (let text = ""; ;) {
      const reply = behindAttributes(await this.call("READ", file, BigInt(text.length), 1 << 20));
      const [, isEnd, data] = [reply.u32(), reply.bool(), reply.string()];
      text += data;
      if (isEnd) return text;
    }
  }

  /** The pages of READDIRPLUS. */
  async *pages(directory: string): AsyncGenerator<string[]> {
    for (let cookie = 0n, isEnd = false; !isEnd;) {
      const reply = behindAttributes(await this.call("READDIRPLUS", directory, cookie, 0n, 2048, 2048));
      const names: string[] = [];
      for (reply.skip(8); reply.bool();) {
        reply.skip(8);
        names.push(reply.string());
        cookie = reply.bigint();
        if (behindAttributes(reply).bool()) reply.string();
      }
      isEnd = reply.bool();
      yield names;
    }
  }

  [Symbol.dispose](): void {
    this.rpc[Symbol.dispose]();
  }
}

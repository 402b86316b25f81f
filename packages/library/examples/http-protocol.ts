/**
 * An example of a protocol on a `Vfs`: GET, PUT and DELETE over HTTP. It has no sign-in, so it
 * listens only on this machine, and all its clients act as one user.
 */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { pipeline } from "node:stream/promises";
import type { ProtocolClient, User, Vfs, VfsNode } from "cfs/protocol";

const statuses: Record<string, number> = { EINVAL: 400, EACCES: 403, EPERM: 403, ENOENT: 404, ENOTDIR: 404, ENOSPC: 507, EDQUOT: 507 };

/** Readers see the old file or the new one, and a broken upload leaves the old one. */
async function put(vfs: Vfs, user: User, parent: VfsNode, name: string, body: IncomingMessage): Promise<void> {
  const draft = `.upload-${randomUUID()}`;
  await using file = await vfs.create(parent, draft, 0o666, user);
  try {
    await file.writeFile(body, { flush: true });
    await vfs.rename(parent, draft, parent, name, user);
  } catch (reason) {
    await vfs.unlink(parent, draft, user);
    throw reason;
  }
}

async function answer(vfs: Vfs, user: User, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const names = (request.url ?? "").split("/").filter(Boolean).map(decodeURIComponent);
  const changed = request.method === "PUT" || request.method === "DELETE" ? (names.pop() ?? "") : null;
  using held = new DisposableStack();
  let node = vfs.root;
  for (const name of names) node = held.use(await vfs.lookup(node, name, user));
  if (changed !== null) {
    await (request.method === "PUT" ? put(vfs, user, node, changed, request) : vfs.unlink(node, changed, user));
    await vfs.sync();
  } else if (node.kind === "directory") {
    for await (const { name } of vfs.list(node, user)) response.write(`${encodeURIComponent(name.toString())}\n`);
  } else {
    await using file = await vfs.open(node, "r", user);
    await pipeline(file.createReadStream(), response, { end: false });
  }
}

export async function serve(vfs: Vfs, user: User, port: number): Promise<{ url: string; close: () => Promise<void> }> {
  const server = createServer((request, response) => {
    answer(vfs, user, request, response).then(
      () => response.end(),
      (reason: unknown) => {
        const { code = "" } = reason as NodeJS.ErrnoException;
        if (response.headersSent) response.destroy();
        else response.writeHead(statuses[code] ?? 500).end(code);
      },
    );
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, close: () => server[Symbol.asyncDispose]() };
}

/** For `checkProtocol`. */
export async function start(vfs: Vfs, user: User): Promise<ProtocolClient> {
  const { url, close } = await serve(vfs, user, 0);
  const call = async (method: string, path: readonly string[], body?: Uint8Array): Promise<Buffer> => {
    const response = await fetch(`${url}/${path.map(encodeURIComponent).join("/")}`, { method, body: body ? Buffer.from(body) : null });
    const bytes = Buffer.from(await response.arrayBuffer());
    if (!response.ok) throw new Error(`${response.status} ${bytes.toString()}`);
    return bytes;
  };
  return {
    read: (path) => call("GET", path),
    write: async (path, bytes) => void (await call("PUT", path, bytes)),
    list: async (path) => (await call("GET", path)).toString().split("\n").filter(Boolean).map(decodeURIComponent),
    remove: async (path) => void (await call("DELETE", path)),
    close,
  };
}

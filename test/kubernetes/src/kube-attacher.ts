/**
 * Stands in for the sidecar csi-attacher, which the tests do not build. It follows the
 * VolumeAttachments, calls the real controller until that agrees, and writes each result into their
 * status. It has only the rights that the chart gives to the account of the controller.
 */
import { once } from "node:events";
import { existsSync, symlinkSync } from "node:fs";
import { request } from "node:http";
import type { IncomingMessage } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { methodsOf } from "@cfs/csi";
import { Client, credentials } from "@grpc/grpc-js";
import type { KubeBed } from "./kube-bed.ts";

interface Named {
  readonly metadata: { readonly name: string; readonly uid: string; readonly deletionTimestamp?: string; readonly finalizers?: string[] };
}

interface Attachment extends Named {
  readonly spec: { readonly nodeName: string; readonly source: { readonly persistentVolumeName: string } };
  readonly status: { readonly attached: boolean };
}

interface Volume {
  readonly spec: { readonly csi: { readonly volumeHandle: string }; readonly volumeMode: string; readonly accessModes: readonly string[] };
}

const driver = "cfs.csi";
const account = "system:serviceaccount:default:cfs-csi-controller";
const storage = "/apis/storage.k8s.io/v1";
const controllers = "/api/v1/namespaces/default/pods?labelSelector=app.kubernetes.io/component%3Dcontroller";
const lookMs = 500;
const callMs = 120_000;
const methods = methodsOf("Controller");

export class Attacher {
  readonly #base: string;
  readonly #stopped = new AbortController();
  readonly #following: Promise<void>;
  #lastProblem = "";

  private constructor(base: string) {
    this.#base = base;
    this.#following = this.#follow();
  }

  static async start(bed: KubeBed): Promise<Attacher> {
    await bed.startDaemon("kubectl", "proxy", `--unix-socket=${join(bed.base, "api.sock")}`);
    await bed.until("the proxy listens", () => existsSync(join(bed.base, "api.sock")));
    return new Attacher(bed.base);
  }

  /** With `patch` it changes the object. */
  async #api<Reply>(path: string, patch?: object, user = account): Promise<Reply> {
    const headers = { "Impersonate-User": user, "Content-Type": "application/merge-patch+json" };
    const asAdministrator = user === "admin" ? { "Impersonate-Group": "system:masters" } : {};
    const method = patch === undefined ? "GET" : "PATCH";
    const call = request({ socketPath: join(this.#base, "api.sock"), path, method, headers: { ...headers, ...asAdministrator } });
    const [reply] = (await once(call.end(JSON.stringify(patch)), "response")) as [IncomingMessage];
    const body = await text(reply);
    if (reply.statusCode !== 200) throw new Error(`${method} ${path}: ${body}`);
    return JSON.parse(body) as Reply;
  }

  /** The socket in the volume of the controller's pod. Its own path is too long for an address. */
  async #socket(): Promise<string | null> {
    const { items } = await this.#api<{ items: Named[] }>(controllers, undefined, "admin");
    const uid = items.find(({ metadata }) => metadata.deletionTimestamp === undefined)?.metadata.uid;
    if (uid === undefined) return null;
    const [link, path] = [
      join(this.#base, uid),
      join(this.#base, "lib/kubelet/pods", uid, "volumes/kubernetes.io~empty-dir/socket/csi.sock"),
    ];
    if (!existsSync(path)) return null;
    if (!existsSync(link)) symlinkSync(path, link);
    return link;
  }

  async #follow(): Promise<void> {
    for (; !this.#stopped.signal.aborted; await setTimeout(lookMs))
      try {
        const socket = await this.#socket();
        if (socket === null) continue;
        const { items } = await this.#api<{ items: Attachment[] }>(`${storage}/volumeattachments`);
        for (const attachment of items) await this.#settle(socket, attachment);
      } catch (reason) {
        if (String(reason) !== this.#lastProblem) console.warn(`the attacher tries again: ${String(reason)}`);
        this.#lastProblem = String(reason);
      }
  }

  async #settle(socket: string, { metadata, spec, status }: Attachment): Promise<void> {
    const isWanted = metadata.deletionTimestamp === undefined;
    if (isWanted && status.attached) return;
    const path = `${storage}/volumeattachments/${metadata.name}`;
    // With it, the object stays until the controller has agreed to the detach.
    if (isWanted) await this.#api(path, { metadata: { finalizers: ["external-attacher/cfs-csi"] } });
    const { spec: volume } = await this.#api<Volume>(`/api/v1/persistentvolumes/${spec.source.persistentVolumeName}`);
    const node = await this.#api<{ spec: { drivers: { name: string; nodeID: string }[] | null } }>(`${storage}/csinodes/${spec.nodeName}`);
    const nodeId = node.spec.drivers?.find(({ name }) => name === driver)?.nodeID;
    if (nodeId === undefined) return;
    const mode = volume.accessModes.includes("ReadWriteMany") ? "MULTI_NODE_MULTI_WRITER" : "SINGLE_NODE_MULTI_WRITER";
    const volumeCapability = { [volume.volumeMode === "Block" ? "block" : "mount"]: {}, accessMode: { mode } };
    const method = isWanted ? "controllerPublishVolume" : "controllerUnpublishVolume";
    const message = await this.#call(socket, method, { volumeId: volume.csi.volumeHandle, nodeId, volumeCapability });
    if (message !== null) await this.#api(`${path}/status`, { status: { [isWanted ? "attachError" : "detachError"]: { message } } });
    else if (isWanted) await this.#api(`${path}/status`, { status: { attached: true, attachError: null } });
    else await this.#api(path, { metadata: { finalizers: null } });
  }

  /** Resolves with the text of the failure, or with null. */
  async #call(socket: string, name: string, message: object): Promise<string | null> {
    const { path, requestSerialize, responseDeserialize } = methods[name] as (typeof methods)[string];
    const client = new Client(`unix:${socket}`, credentials.createInsecure(), { "grpc.use_local_subchannel_pool": 1 });
    const options = { deadline: Date.now() + callMs };
    return new Promise<string | null>((resolve) => {
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, message, options, (error) => resolve(error?.message ?? null));
    }).finally(() => client.close());
  }

  close(): Promise<void> {
    this.#stopped.abort();
    return this.#following;
  }
}

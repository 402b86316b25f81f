/**
 * Writes the container image as an archive in the OCI image layout, without a container engine.
 *
 *     index.json → an index of the architectures → a manifest for each → configuration, layers
 *
 * index.json has one entry, because tools take the entries there for different images.
 */
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { linkTree } from "./formats.ts";
import type { Order } from "./formats.ts";
import { baseLayer, imageHome, imageUser } from "./image-base.ts";
import { put, tarFlags, textOf, tool } from "./tools.ts";
import type { Release } from "./tools.ts";

const oci = "application/vnd.oci.image";

interface Descriptor {
  readonly mediaType: string;
  readonly digest: string;
  readonly size: number;
}

function digestOf(bytes: Uint8Array): string {
  return `sha256:${hash("sha256", bytes)}`;
}

function addBlob(layout: string, mediaType: string, bytes: Uint8Array): Descriptor {
  const digest = digestOf(bytes);
  put(join(layout, "blobs", ...digest.split(":")), bytes);
  return { mediaType, digest, size: bytes.length };
}

function addJson(layout: string, kind: "config" | "manifest" | "index", content: object): Descriptor {
  const mediaType = `${oci}.${kind}.v1+json`;
  const head = kind === "config" ? {} : { schemaVersion: 2, mediaType };
  return addBlob(layout, mediaType, Buffer.from(JSON.stringify({ ...head, ...content })));
}

function programLayer(order: Order): string {
  const usr = linkTree(order, "root/usr");
  put(join(usr, "local/bin/container-server"), textOf("deploy/container-server.sh"), 0o755);
  tool("tar", [...tarFlags(order.date), "-C", "root", "-cf", "layer.tar", "./usr"], { cwd: order.work });
  return join(order.work, "layer.tar");
}

function addManifest(layout: string, order: Order): object {
  const { architecture, version, description, commit, date, isFast } = order;
  const layers = [baseLayer(architecture, isFast), programLayer(order)].map((path) => {
    const bytes = readFileSync(path);
    return { id: digestOf(bytes), blob: addBlob(layout, `${oci}.layer.v1.tar+gzip`, gzipSync(bytes, { level: isFast ? 1 : 6 })) };
  });
  const labels = Object.entries({ title: "cfs", version, description, revision: commit });
  const platform = { architecture: architecture.name, os: "linux" };
  const config = addJson(layout, "config", {
    ...platform,
    created: date.toISOString(),
    config: {
      // As numbers: a kubelet cannot tell from a name that the user is not root.
      User: `${imageUser}:${imageUser}`,
      Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", `HOME=${imageHome}`],
      Entrypoint: ["cfs"],
      ExposedPorts: { "9000/tcp": {}, "9400/tcp": {}, "9400/udp": {} },
      Labels: Object.fromEntries(labels.map(([name, value]) => [`org.opencontainers.image.${name}`, value])),
    },
    rootfs: { type: "layers", diff_ids: layers.map(({ id }) => id) },
  });
  return { ...addJson(layout, "manifest", { config, layers: layers.map(({ blob }) => blob) }), platform };
}

/** One image for the architectures of all orders. Returns the name of its file in `work`. */
export function image(orders: readonly Order[], { version, date }: Release, work: string): string {
  const layout = join(work, "layout");
  const index = addJson(layout, "index", { manifests: orders.map((order) => addManifest(layout, order)) });
  // containerd and Docker read the first name, podman and skopeo the second.
  const annotations = Object.fromEntries(
    ["io.containerd.image.name", "org.opencontainers.image.ref.name"].map((key) => [key, `localhost/cfs:${version}`]),
  );
  put(join(layout, "index.json"), JSON.stringify({ schemaVersion: 2, mediaType: index.mediaType, manifests: [{ ...index, annotations }] }));
  put(join(layout, "oci-layout"), JSON.stringify({ imageLayoutVersion: "1.0.0" }));
  const name = `cfs-${version}-image.tar`;
  tool("tar", [...tarFlags(date), "-cf", join(work, name), "oci-layout", "index.json", "blobs"], { cwd: layout });
  return name;
}

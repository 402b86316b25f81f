/** A receiver of OTLP by HTTP on loopback. It decodes by the field numbers of the specification. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import protobuf from "protobufjs";

const request = protobuf
  .parse(
    `syntax = "proto3";
    message Request { repeated Process processes = 1; }
    message Process { Resource resource = 1; repeated Scope scopes = 2; }
    message Resource { repeated Attribute attributes = 1; }
    message Scope { repeated Span spans = 2; }
    message Span {
      bytes traceId = 1; bytes id = 2; bytes parentId = 4; string name = 5; int32 kind = 6;
      fixed64 beginNs = 7; fixed64 endNs = 8; repeated Attribute attributes = 9;
    }
    message Attribute { string key = 1; Value value = 2; }
    message Value { oneof value { string text = 1; int64 number = 3; } }`,
  )
  .root.lookupType("Request");

interface Attributed {
  readonly attributes: readonly { readonly key: string; readonly value: { readonly text?: string; readonly number?: number } }[];
}
type WireSpan = Attributed & Pick<Span, "traceId" | "id" | "parentId" | "name"> & { readonly beginNs: number; readonly endNs: number };
interface WireRequest {
  readonly processes: readonly { readonly resource: Attributed; readonly scopes: readonly { readonly spans: readonly WireSpan[] }[] }[];
}

export interface Span {
  readonly traceId: string;
  readonly id: string;
  /** Empty for a root. */
  readonly parentId: string;
  readonly name: string;
  readonly beginMs: number;
  readonly durationMs: number;
  /** With those of its process. */
  readonly attributes: Readonly<Record<string, string | number | undefined>>;
}

function spansOf(body: Uint8Array): Span[] {
  const { processes } = request.toObject(request.decode(body), { longs: Number, bytes: String, defaults: true }) as WireRequest;
  return processes.flatMap(({ resource, scopes }) =>
    scopes
      .flatMap(({ spans }) => spans)
      .map(({ beginNs, endNs, attributes, ...span }) => ({
        ...span,
        beginMs: beginNs / 1e6,
        durationMs: (endNs - beginNs) / 1e6,
        attributes: Object.fromEntries([...resource.attributes, ...attributes].map(({ key, value }) => [key, value.text ?? value.number])),
      })),
  );
}

export class Collector implements Disposable {
  readonly spans: Span[] = [];
  /** All that has come, as it was sent. */
  readonly bodies: Buffer[] = [];
  /** It takes requests and never answers. */
  isHanging = false;
  readonly #byId = new Map<string, Span>();
  readonly #server = createServer((message, response) => {
    buffer(message).then(
      (body) => {
        if (message.url !== "/v1/traces") return void response.writeHead(404).end();
        this.bodies.push(body);
        if (this.isHanging) return;
        for (const span of spansOf(body)) this.#byId.set(span.traceId + span.id, (this.spans[this.spans.length] = span));
        response.end();
      },
      () => response.destroy(),
    );
  });

  static async start(): Promise<Collector> {
    const collector = new Collector();
    await once(collector.#server.listen(0, "127.0.0.1"), "listening");
    return collector;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** The span with its ancestors, the root first. Empty while one of them is missing. */
  pathTo(span: Span): Span[] {
    if (span.parentId === "") return [span];
    const parent = this.#byId.get(span.traceId + span.parentId);
    const above = parent === undefined ? [] : this.pathTo(parent);
    return above.length === 0 ? [] : [...above, span];
  }

  /** The paths that read like "mount: read > session read > server: session read". */
  paths(text: string): Span[][] {
    return this.spans.map((span) => this.pathTo(span)).filter((path) => textOf(path) === text);
  }

  get texts(): string[] {
    return [...new Set(this.spans.map((span) => textOf(this.pathTo(span))))].toSorted();
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections();
  }
}

/** It names the service wherever the path enters another process. */
function textOf(path: readonly Span[]): string {
  const stepOf = ({ name, attributes }: Span, at: number): string =>
    attributes["process.pid"] === path[at - 1]?.attributes["process.pid"]
      ? name
      : `${String(attributes["service.name"]).replace("cfs-", "")}: ${name}`;
  return path.map(stepOf).join(" > ");
}

/** Sends requests that no SDK would send. The SDK's signer signs them, not the code under test. */
import { createHash, createHmac, type Hash, type Hmac } from "node:crypto";
import { type IncomingHttpHeaders, request } from "node:http";
import { SignatureV4 } from "@smithy/signature-v4";
import { uriEncoded, uriEncodedPath } from "../http/request-head.ts";

export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

export interface RawRequest {
  readonly method?: string;
  /** Not yet escaped, such as `/bucket/a key`. */
  readonly path: string;
  readonly query?: Readonly<Record<string, string>>;
  /** With names in lower case. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
}

/** A request as it is sent. */
export interface WireRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | undefined;
}

export interface RawResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  readonly text: string;
  /** Of an error. */
  readonly code: string | null;
}

function bytesOf(data: string | ArrayBuffer | ArrayBufferView): Buffer {
  if (typeof data === "string") return Buffer.from(data);
  return ArrayBuffer.isView(data) ? Buffer.from(data.buffer, data.byteOffset, data.byteLength) : Buffer.from(data);
}

class Sha256 {
  readonly #hash: Hash | Hmac;

  constructor(secret?: string | ArrayBuffer | ArrayBufferView) {
    this.#hash = secret === undefined ? createHash("sha256") : createHmac("sha256", bytesOf(secret));
  }

  update(data: string | ArrayBuffer | ArrayBufferView): void {
    this.#hash.update(bytesOf(data));
  }

  digest(): Promise<Uint8Array> {
    return Promise.resolve(this.#hash.digest());
  }
}

export function sdkSigner(credentials: Credentials): SignatureV4 {
  return new SignatureV4({ credentials, region: "us-east-1", service: "s3", sha256: Sha256, uriEscapePath: false });
}

/** Without credentials it has no signature. With `expiresIn` the signature is in the URL. */
export async function wireRequest(
  raw: RawRequest,
  options: { readonly host: string; readonly credentials: Credentials | null; readonly signingDate: Date; readonly expiresIn?: number },
): Promise<WireRequest> {
  const { host, credentials, signingDate, expiresIn } = options;
  const { method = "GET", query = {}, body } = raw;
  const path = uriEncodedPath(raw.path);
  const plain = { method, protocol: "http:", hostname: host, path, query, headers: { host, ...raw.headers }, body };
  const unsigned = { ...plain, headers: { "X-Amz-Content-Sha256": "UNSIGNED-PAYLOAD", ...plain.headers } };
  const signer = credentials && sdkSigner(credentials);
  const signed =
    (await (expiresIn === undefined ? signer?.sign(plain, { signingDate }) : signer?.presign(unsigned, { signingDate, expiresIn }))) ??
    plain;
  const parameters = Object.entries(signed.query ?? {}).map(([name, value]) => `${uriEncoded(name)}=${uriEncoded(String(value))}`);
  return { method, url: parameters.length === 0 ? path : `${path}?${parameters.join("&")}`, headers: signed.headers, body };
}

export function sendWire(port: number, { method, url, headers, body }: WireRequest): Promise<RawResponse> {
  return new Promise((resolve, reject) => {
    const bytes = body === undefined ? undefined : bytesOf(body);
    const length = bytes === undefined || "transfer-encoding" in headers ? {} : { "content-length": bytes.length };
    const options = {
      host: "127.0.0.1",
      port,
      method,
      path: url,
      headers: { connection: "keep-alive", ...length, ...headers },
      agent: false,
    };
    const sent = request(options, (response) => {
      response.toArray().then((pieces: Buffer[]) => {
        const whole = Buffer.concat(pieces);
        const text = whole.toString();
        const code = /^<\?xml.*\n<Error><Code>([\w.]+)</.exec(text)?.[1] ?? null;
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: whole, text, code });
        sent.destroy();
      }, reject);
    });
    sent.on("error", reject).end(bytes);
  });
}

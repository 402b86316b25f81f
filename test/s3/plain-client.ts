/**
 * Requests that must succeed, for the test of multipart uploads and the measurement of listings.
 */
import { setTimeout } from "node:timers/promises";
import type { Credentials, RawRequest, RawResponse } from "@cfs/s3/testing";
import type { Service } from "../nfs/site.ts";
import { send } from "./site.ts";

export type Ask = (request: RawRequest) => Promise<RawResponse>;

const attemptsMax = 50;

/** It repeats what gets 503, as every S3 client does. */
export function clientOf(gateway: Service, key: Credentials): Ask {
  return async (request) => {
    for (let attempt = 1; ; attempt++) {
      const response = await send(gateway, key, request);
      if (response.status < 300) return response;
      if (response.status !== 503 || attempt === attemptsMax) throw new Error(`${request.path}: ${response.text}`);
      await setTimeout(200);
    }
  };
}

export function textsOf({ text }: RawResponse, element: string): string[] {
  return [...text.matchAll(new RegExp(`<${element}>([^<]*)<`, "g"))].map(([, content = ""]) => content);
}

export function completionOf(etags: readonly string[]): string {
  const parts = etags.map((etag, at) => `<Part><PartNumber>${at + 1}</PartNumber><ETag>${etag}</ETag></Part>`);
  return `<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`;
}

/** File data between the server and its clients. Background work does not change these counters. */
export async function movedBytes(http: string): Promise<{ readonly read: number; readonly written: number }> {
  const text = await (await fetch(`http://${http}/metrics`)).text();
  const counter = (name: string): number => Number(new RegExp(`^cfs_${name}_bytes_total(?:{.*})? (\\S+)$`, "m").exec(text)?.[1]);
  return { read: counter("read"), written: counter("written") };
}

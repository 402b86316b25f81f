/** The calls between a server and the process that reads and writes the files of its browsers. */
import type { FilePlace, Sender } from "@cfs/s3/admin";
import type { Entrance } from "../files/restorer-protocol.ts";

export const protocolVersion = 1;

export interface Order {
  readonly place: FilePlace;
  /** Null for a download. */
  readonly upload: Omit<Sender, "take"> | null;
}

export interface CourierCalls {
  /** Resolves when an upload is durable, or a download has given all its bytes. */
  move(id: number, order: Order): Promise<void>;
  close(): Promise<void>;
}

/** The browser's end of one transfer. A rejection ends the transfer. */
export interface BrowserEnd {
  take(): Promise<Uint8Array>;
  begin(sizeBytes: number): Promise<void>;
  write(bytes: Uint8Array): Promise<void>;
}

export interface HostCalls {
  entrance(): Promise<Entrance>;
  take(id: number): Promise<Uint8Array>;
  begin(id: number, sizeBytes: number): Promise<void>;
  write(id: number, bytes: Uint8Array): Promise<void>;
}

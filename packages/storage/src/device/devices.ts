/** The port by which a drive gets a raw device for its containers (raw/device-io.ts). */
import type { DeviceName } from "./identity.ts";

/** The device that a new drive is to get. */
export interface DeviceWish {
  readonly path: string;
  /** Destroys what is on it. A device that is in use is refused all the same. */
  readonly wipe: boolean;
}

export interface DeviceFacts {
  /** Where it is now, without links. */
  readonly path: string;
  /** MAJOR:MINOR. */
  readonly number: string;
  /** For containers. */
  readonly totalBytes: number;
  readonly freeBytes: number;
  /** Of areas that have lost both copies of their table, as far as they were read. */
  readonly lostBytes: number;
  /** False: it cannot make zeros by itself, so each byte is written twice. */
  readonly canZero: boolean;
  /**
   * For people: why NVMe passthrough, or the write streams of FDP, are not in use. Empty if they
   * are.
   */
  readonly passthroughProblem: string;
  readonly streamsProblem: string;
}

export interface AttachedDevice {
  readonly facts: DeviceFacts;
  /** Throws if it does not store a block, or is no longer that of its drive. */
  probe(): Promise<void>;
  /**
   * Shows other programs that it is in use, unless it does so already. Release 0.5.0 then refuses
   * it, so the upgrade must be final.
   */
  sign(): Promise<void>;
  /** Its containers close too. The device is free when its last request has ended. Idempotent. */
  close(): void;
}

/** `folder` is that of the drive. */
export interface Devices {
  /** Throws why `format` would refuse, and writes nothing. Returns the number of the device. */
  check(folder: string, wish: DeviceWish): Promise<string>;
  format(folder: string, wish: DeviceWish, ids: { readonly deviceId: string; readonly clusterId: string }): Promise<DeviceName>;
  /** Each drive that is opened comes here. Without a name, its containers are files. */
  attach(folder: string, name: DeviceName | undefined, isEncrypted: boolean): Promise<AttachedDevice | null>;
}

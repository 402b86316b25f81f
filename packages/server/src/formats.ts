/** The versions that decide whether a server takes drives, a bucket, other servers and mounts. */
import { gossipFormat } from "@cfs/cluster";
import { rulesVersionMax, segmentFormat, tieredSegmentFormat } from "@cfs/namespace";
import { noticesFormat } from "@cfs/notices";
import { configurationFormatVersion, messageFormatVersion, peerBatchVersion } from "@cfs/replication";
import { fabricVersion } from "@cfs/rpc";
import { keptChangesFormat, sessionVersion } from "@cfs/session";
import {
  chunkTableFormat,
  deviceDriveFormat,
  driveFormat,
  encryptedDriveFormat,
  fragmentFormat,
  journalFormat,
  rawDeviceFormat,
  stateFormat,
} from "@cfs/storage";
import { historyVersion } from "./insight/history-format.ts";

export async function serverFormats(): Promise<Record<string, number>> {
  // A server without a tier never loads this.
  const { bucketFormat } = await import("@cfs/tier/bucket");
  return {
    rules: rulesVersionMax,
    session: sessionVersion,
    keptChanges: keptChangesFormat,
    drive: driveFormat,
    encryptedDrive: encryptedDriveFormat,
    deviceDrive: deviceDriveFormat,
    rawDevice: rawDeviceFormat,
    journal: journalFormat,
    state: stateFormat,
    fragment: fragmentFormat,
    chunkTable: chunkTableFormat,
    segment: segmentFormat,
    tieredSegment: tieredSegmentFormat,
    bucket: bucketFormat,
    peerBatch: peerBatchVersion,
    raftMessage: messageFormatVersion,
    raftConfiguration: configurationFormatVersion,
    fabric: fabricVersion,
    gossip: gossipFormat,
    history: historyVersion,
    notices: noticesFormat,
  };
}

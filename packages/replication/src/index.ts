/** Raft groups on one node: the driver, its log records and ports, and the shard of a namespace. */
export { ChangedKeys } from "./changed-keys.ts";
export { RecentTerms } from "./recent-terms.ts";
export { decodeEntries, outcomesOf, encodeEntry } from "./entry-format.ts";
export { NamespaceMachine } from "./namespace-machine.ts";
export type { NamespaceMachineParts, StateWatcher } from "./namespace-machine.ts";
export { StateHashes } from "./state-hashes.ts";
export type { HashCalls, HashStep } from "./state-hashes.ts";
export { readStateHead, statePrefix, stateSpace } from "./shard-store.ts";
export { proposalsMax, ProposalWindow } from "./proposal-window.ts";
export { Shard, shardDefaults } from "./shard.ts";
export type { Committed, Proposal, ShardOptions, ShardParts } from "./shard.ts";
export { GroupEntries } from "./group-entries.ts";
export { PayloadPlaces } from "./payload-places.ts";
export type { PayloadPlace } from "./payload-places.ts";
export { decodeEnvelope, encodeEnvelope, hasPayload } from "./envelope-format.ts";
export { noUpdate } from "./group-log.ts";
export type { AppendOptions, GroupId, GroupLog, GroupLogRoom, GroupLogStatistics, GroupUpdate, Payload, PayloadUse } from "./group-log.ts";
export {
  decodeGroupRecords,
  recordOverheadBytes,
  writeEntry,
  writeHardState,
  writePayloadHead,
  writePlaced,
  writeRemoved,
  writeSnapshot,
} from "./group-record-format.ts";
export type { GroupRecord, PlacedPayload } from "./group-record-format.ts";
export { GroupRemains } from "./group-remains.ts";
export { GroupReplay } from "./group-replay.ts";
export { standardRules } from "./driver-rules.ts";
export type { DriverRules } from "./driver-rules.ts";
export { MultiRaft } from "./multi-raft.ts";
export type { GroupStatus } from "./shard-options.ts";
export type { PeerId, PeerItem, Peers, Placement } from "./peers.ts";
export { multiRaftDefaults } from "./shard-options.ts";
export type { MultiRaftListener, MultiRaftOptions, MultiRaftParts } from "./shard-options.ts";
export type { AppliedCommand, MachineOpener, SnapshotReader, SnapshotWriter, StateMachine } from "./state-machine.ts";
export type { Applied, CallOptions } from "./waiters.ts";
export { decodePeerBatch, encodePeerBatch, peerBatchVersion } from "./peer-batch-format.ts";
export { Transactions, transactionsDefaults } from "./transactions.ts";
export type { Configuration, ConfigurationStep, SoftState } from "raft-ts";
export type { ShardAccess, TransactionsOptions, TransactionsParts } from "./transactions.ts";
export type { LogPosition } from "raft-ts";
export type { GroupLogOptions } from "./group-log/group-log-options.ts";
export { FileGroupLog } from "./group-log/group-log.ts";
export { configurationFormatVersion, messageFormatVersion } from "raft-ts";
export { ProposalBarrier } from "./proposal-barrier.ts";
export { decodeWrites } from "./state-batch-format.ts";
export type { StateBatch } from "./state-batch-format.ts";

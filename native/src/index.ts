/** The native border: typed wrappers over the addon, one file per part. */
export { digestOfSources, digestPath } from "./addon-sources.ts";
export { loadAddon } from "./binding.ts";

export { openRing, ringCompletionWords, ringFlagDirect, ringHeaderWords, ringOperation, ringViewsMax, ringViewWords } from "./ring.ts";
export type { Ring, RingEngine, RingOptions } from "./ring.ts";
export { type DeviceLane, openDeviceLane } from "./device-lane.ts";
// Between processes of one machine
export { localConnect, LocalListener, LocalStream } from "./local.ts";
export type { LocalListenerHandlers, LocalStreamHandlers } from "./local.ts";
export { Admission, findUid, uidsOf } from "./admission.ts";
export { isOfThisMachine, peerUserOf } from "./peer-user.ts";
export type { PeerUser } from "./peer-user.ts";
// Between machines
export { listenForDatagrams } from "./datagram.ts";
export type { Datagram } from "./datagram.ts";
export { kernelTlsObstacle, setWindowBudget, WireSession } from "./wire.ts";
export type { ThreadSockets, WireDriver, WireHeaders, WireLoss, WireOptions, WireStream } from "./wire.ts";
export { NativeAppends } from "./appends.ts";
export type { AppendsLink, JournalEnd, LentGroup, LoanNews } from "./appends.ts";
export { DataThreads } from "./data-threads.ts";
export type { BlocksFetch, StoredChunk } from "./data-threads.ts";
export { DeviceMaps } from "./device-maps.ts";
export { DriveThreads } from "./drive-threads.ts";
export type { DriveThreadsOptions } from "./drive-threads.ts";
export { HeldFragment } from "./held-fragment.ts";
export type { ContainerCipher } from "./held-fragment.ts";
export { proveFragment } from "./fragment-proof.ts";
export type { FragmentProof } from "./fragment-proof.ts";
export { cacheAnswer, cachePieceBytes, findCacheMistake, startCacheThreads } from "./cache.ts";
export type { CacheThreads } from "./cache.ts";
export { encodeRocksWrites, Rocks, RocksCache, unpackRocksWrites } from "./rocks.ts";
export type { RocksPage, RocksPageRequest, RocksWriteOptions, ValueRule, ValueUsage } from "./rocks.ts";
export { exitAfter, guardExit } from "./exit.ts";
export { hugeMemory, letHeapGrow, populateMemory, trimMemory } from "./memory.ts";
export { SharedMemory } from "./shared-memory.ts";
export { fileTime } from "./clock.ts";
export { descriptorCalls } from "./descriptor.ts";
export type { DescriptorCalls } from "./descriptor.ts";
// FUSE
export type { FuseReads } from "./fuse-reads.ts";
export { extendCrc32c, extendCrc64Nvme, ThreadedMd5 } from "./digest.ts";
export { fuseMountForSyncs, type SyncedMount, whyNoFuseSyncs } from "./fuse-syncs.ts";
export { FuseDevice, fuseMount, fuseMountFlags, fuseUnmount } from "./fuse.ts";
export type {
  FuseDeviceHandlers,
  FuseDeviceOptions,
  FuseLayout,
  FuseMountFlag,
  FuseMountMethod,
  FuseMountOptions,
  FuseUnmountOptions,
} from "./fuse.ts";
export {
  addWeighted,
  blake3,
  chunkCodec,
  crc32c,
  crc32cBatch,
  decodeFragmentHeader,
  decompressChunk,
  decompressDelta,
  encodeFragmentHeader,
  encodeParity,
  fragmentBlockBytes,
  fragmentCrcs,
  fragmentCrcsOffset,
  fragmentHeaderBytes,
  fragmentSignature,
  packedChunkAt,
  packedChunkCount,
  packOutputBytes,
  packOutputBytesMax,
  packSegment,
  packSegmentSync,
  packsInFlightMax,
  pieceOriginBytesMax,
  rebuild,
  sealFragment,
  segmentPiecesMax,
  segmentRawBytesMax,
  wideRawBytesMax,
  verifyBlocks,
  verifyJobs,
} from "./pack.ts";
export type { CodecPreference, NativeFragmentHeader, PackedChunk, PackedSegment, PackOptions, Piece, RebuildRequest } from "./pack.ts";
export { surveyChunks, surveyChunksSync } from "./survey.ts";
export type { Sketch, SurveyedChunk, SurveyOptions } from "./survey.ts";
export { FabricEndpoint, loadFabric } from "./fabric.ts";
export { pollBeforeSleep } from "./awake.ts";
export { isPageMemory, pageMemory, SectorCipher } from "./sector-cipher.ts";
export { accountIds } from "./accounts.ts";
export { GssError, gssFaultTexts, Keytab, offerTicket } from "./gss.ts";
export type { AcceptedTicket, GssContext, GssFault, TicketOffer } from "./gss.ts";
export { supervisorPath } from "./binding.ts";
export { bindFlags, bindMount, deviceMountedAt, openBeneath } from "./bind.ts";
export type { BindFlag } from "./bind.ts";
export { attachLoop, becomeIoFlusher, detachLoop, findFreeLoop, makeDeviceNode, resizeLoop } from "./loop.ts";
export type { LoopAccess, LoopImage } from "./loop.ts";
export { makeMemoryFile, passedFdsMax, PassingSocket } from "./passing.ts";

/**
 * The direct reads and writes of a simulated mount. It packs single records, takes a random time
 * for that, and now and then computes wrong parity.
 */
import { DirectReads, DirectWrites } from "@cfs/client";
import type { Clock, Logger } from "@cfs/core";
import { packSegmentSync } from "@cfs/native";
import type { packSegment } from "@cfs/native";
import { addressOf } from "@cfs/rpc";
import type { SessionClient } from "@cfs/session/client";
import { fragmentBlockBytes, nativeCodec } from "@cfs/storage";

import type { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { MountPlan } from "./mount-plan.ts";
import type { SimWires } from "./sim-connection.ts";

export interface SimSenderParts {
  readonly plan: MountPlan;
  readonly wires: SimWires;
  readonly random: SimRandom;
  readonly process: SimProcess;
  readonly session: SessionClient;
  readonly clock: Clock;
  readonly logger: Logger;
}

const packMeanUs = 3_000;

export function simReader({ wires, process, session, clock, logger }: SimSenderParts): DirectReads {
  return new DirectReads({
    remote: session,
    connect: (address, signal) => wires.connect(process, addressOf(address).port, "Blocks", signal),
    memory: { allocate: (lengthBytes) => new Uint8Array(lengthBytes), release: () => undefined },
    aheadBytesMax: 40 << 20,
    clock,
    logger,
  });
}

export function simSender(parts: SimSenderParts): DirectWrites | null {
  const { plan, wires, process, session, clock, logger } = parts;
  if (plan.packedRecordsMin === 0 && plan.hasUsualSizes !== true) return null;
  const random = parts.random.fork(`segments of life ${process.life}`);
  const pack: typeof packSegment = async (pieces, options) => {
    await new Promise<void>((resolve) => process.after(random.exponential(packMeanUs), resolve));
    const packed = packSegmentSync(pieces, options);
    if (random.chance(plan.wrongSegmentRate)) {
      const index = options.dataCount + random.below(options.parityCount);
      const sizeBytes = fragmentBlockBytes + packed.fragmentBytes;
      const fragment = options.out.subarray(index * sizeBytes, (index + 1) * sizeBytes);
      fragment[fragmentBlockBytes] = (fragment[fragmentBlockBytes] as number) ^ 1;
      nativeCodec.sealFragment(fragment, nativeCodec.decodeHeader(fragment.subarray(0, fragmentBlockBytes)), index);
    }
    return packed;
  };
  return new DirectWrites(
    {
      remote: session,
      connect: (address, signal) => wires.connect(process, addressOf(address).port, "Blocks", signal),
      memory: { allocate: (lengthBytes) => new Uint8Array(lengthBytes), release: () => undefined },
      packMemory: { allocate: (lengthBytes) => new Uint8Array(lengthBytes), release: (buffer) => buffer.fill(0xee) },
      pack,
      clock,
      logger,
    },
    plan.hasUsualSizes === true ? undefined : { writeBytesMin: 1, groupBytesMin: plan.packedRecordsMin * plan.recordBytes },
  );
}

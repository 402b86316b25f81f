/** The stories of fail-over by shard, and a bug to plant for each of its rules. */
import type { Family } from "../family.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import { runStory } from "./dark-family.ts";
import { stories } from "./fail-over-stories.ts";

const nothing = (): void => undefined;

const plantedBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** A node renews leases although it has not heard from a coordinator. */
  pongWithoutLicence: { shards: ({ tenures }) => void Object.defineProperty(tenures.licence, "isValid", { value: true }) },
  /** A suspension does not wait for the licences of the nodes that it cannot fence. */
  suspendWithoutWait: { shards: ({ tenures }) => void Object.assign(tenures.cluster, { licensedUntilMs: () => 0 }) },
  /** A node believes its table of sessions after a gap in its licence. */
  trustAfterGap: { engine: ({ shards }) => void (shards.tenures.licence.onGap = nothing) },
  /** A suspended session gets a further lane. */
  joinWhileSuspended: { engine: ({ sessions }) => void (sessions.admits = () => true) },
  /** The next leader finds a session only if it has sent a command, as if claims left no record. */
  grantWithoutRecord: {
    shards: ({ tenures }, sharing) => {
      const take = sharing.takeShard.bind(sharing);
      sharing.takeShard = (shard, recorded, ...rest) => {
        const writers = recorded.filter((client) => tenures.at(shard)?.shard.state.session(client)?.seq !== 0);
        take(shard, writers, ...rest);
      };
    },
  },
  /** The shards do not record the sessions that an earlier release has left. */
  forgetStrangers: { holders: (holders) => ({ ...holders, clientIds: [] }) },
  /** A connection goes on when its node loses a shard that it has used. */
  laneOutlivesShard: { engine: ({ sessions }) => void (sessions.lose = nothing) },
  /** No node calls a mount that has closed its lane. */
  summonNobody: { engine: ({ sessions }) => void (sessions.summons.soon = nothing) },
};

export const failOverFamily: Family = {
  name: "failover",
  about: `5 servers: ${stories.length} short stories of licences, claims and lanes, one for each seed`,
  planted: Object.keys(plantedBugs),
  run: (seed, options) => {
    const rules = { ...standardMountRules, ...plantedBugs[options.planted ?? ""] };
    return runStory(seed, options, { rules, serverCount: 5 }, stories.at((seed - 1) % stories.length) as (typeof stories)[number]);
  },
};

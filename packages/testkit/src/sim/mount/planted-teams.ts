/** Bugs to plant in quotas, retention and tenants: proof that the tests here notice them. */
import { isSlotKey } from "@cfs/core";
import type { Shards } from "@cfs/engine";
import { shardOf } from "@cfs/namespace";
import { decodeEntries } from "@cfs/replication";
import type { Sharing } from "@cfs/session/server";
import type { MountRules } from "./mount-rules.ts";
import { aroundApply } from "./planted-snapshots.ts";

/** A new coordinator gives credit before it knows what the old credit has paid for. */
export function creditOutlivesEpoch(): Partial<MountRules> {
  const sharings = new WeakMap<Shards, Sharing>();
  return {
    shards: (shards, sharing) => void sharings.set(shards, sharing),
    engine: ({ quotas, shards, sessions }) => {
      Object.defineProperty(sessions, "count", { value: 1 });
      const [credit, sharing] = [quotas.credit.bind(quotas), sharings.get(shards) as Sharing];
      quotas.credit = (...wish) => {
        sharing.whenSettled = (work) => {
          Reflect.deleteProperty(sharing, "whenSettled");
          work();
        };
        return credit(...wish);
      };
    },
  };
}

/** After a chown the old owner still pays. */
export function chownKeepsCharge(): Partial<MountRules> {
  return {
    machine: (machine) =>
      aroundApply(
        machine,
        (type) => type === "setAttributes",
        ({ quotas }) => {
          quotas.takeOut = () => undefined;
          return () => Reflect.deleteProperty(quotas, "takeOut");
        },
      ),
  };
}

/** A server ends the dates that the clock of a mount has passed. */
export function trustMountTime(): Partial<MountRules> {
  let newestSec = 0;
  return {
    machine: (machine) => {
      const apply = machine.apply.bind(machine);
      machine.apply = (commands, index) => {
        for (const { command } of commands.flatMap((one) => decodeEntries(one.command)))
          if (command.type === "makeNode") newestSec = Math.max(newestSec, command.time.sec);
        return apply(commands, index);
      };
    },
    engine: ({ keep: { retention }, shards }) => {
      Object.defineProperty(retention, "nowSec", { get: () => newestSec, configurable: true });
      retention.commit = (target, step) => {
        const change = { ...step, target, time: { sec: newestSec, nsec: 0 } };
        return shards.commit(shardOf(target, shards.count), { type: "changeKeep", change }, "the lock stays");
      };
    },
  };
}

/** A mount without a tenant waits for a tenant only to get a whole slot. */
export function othersPassTenants(): Partial<MountRules> {
  return { sharing: ({ leases: { reaches } }) => void (reaches.covers = (_session, key) => isSlotKey(key)) };
}

/** A tenant gets its lease on an inode of another tree at once, whoever is about to move that. */
export function tenantsPassOthers(): Partial<MountRules> {
  return {
    sharing: ({ leases: { reaches } }) => {
      const waitsFor = reaches.waitsFor.bind(reaches);
      reaches.waitsFor = (session, other, key) =>
        waitsFor(session, other, key) && (reaches.isConfined(other) || reaches.covers(session, key));
    },
  };
}

/**
 * The real ends of a session, over an engine with drives in memory, and the server in memory that
 * the tests of the vfs use: both must do the same.
 */
import { assert } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { SessionClient } from "@cfs/session/client";
import { sessionSuite } from "@cfs/session/testing";
import { MemoryRemote } from "../memory-remote.ts";
import { MemoryServer } from "../memory-server.ts";

sessionSuite("the real server", async () => {
  const bed = await EngineBed.start({ driveCount: 1 });
  return {
    connect: () => bed.connect(),
    breakConnections: () => {
      bed.cut();
      bed.heal();
    },
    end: async (remote) => {
      assert(remote instanceof SessionClient, "the remote comes from here");
      await bed.engine.sessions.evict(remote.clientId, "the test ends it");
    },
    [Symbol.asyncDispose]: () => bed[Symbol.asyncDispose](),
  };
});

sessionSuite("the server in memory", async () => {
  const server = new MemoryServer();
  return {
    connect: () => Promise.resolve(server.connect()),
    breakConnections: () => server.crash(),
    end: async (remote) => {
      assert(remote instanceof MemoryRemote, "the remote comes from here");
      await server.loseSession(remote, "the test ends it");
    },
    [Symbol.asyncDispose]: () => Promise.resolve(),
  };
});

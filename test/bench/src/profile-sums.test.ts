import { expect, test } from "vitest";
import { ProfileSums } from "./profile-sums.ts";

const samples = `
 node-MainThread 7/7   1aa2c99 Builtins_LoadIC (/opt/cfs/node)
 node-MainThread 7/7   7f1c402 JS:*get shard.ts:1:2 (/tmp/perf-7.map)
 node-MainThread 7/7   ffff81c finish_task_switch ([kernel.kallsyms])
 node-MainThread 7/7   7f1c6f8 ring_core_0_17_14__aes_gcm_enc (/opt/cfs/cfs.node)
 node-MainThread 7/7   7f1c6f9 cfs_wire::session::Session::receive (/opt/cfs/cfs.node)
   node-V8Worker 7/8   1bb8a9c v8::internal::ConcurrentMarking::RunMajor (/opt/cfs/node)
   node-V8Worker 7/9   1bb8a9d v8::internal::(anonymous namespace)::Invoke (/opt/cfs/node)
   node-V8Worker 7/9   7f1c6f8 malloc (/usr/lib/libc.so.6)
      iou-wrk-10 7/10  ffff81d post_alloc_hook ([kernel.kallsyms])
      iou-wrk-11 7/11  ffff81d post_alloc_hook ([kernel.kallsyms])
         swapper 0/0   ffff81e default_idle ([kernel.kallsyms])
     Web Content 20/20 1234567 malloc (/usr/lib/libc.so.6)
`;

test("samples add up by thread and kind of code, without idle cores and foreign processes", () => {
  const sums = new ProfileSums((pid) => (pid === 20 ? null : "server"));
  for (const line of samples.split("\n")) sums.add(line);
  expect(sums.rows.map(({ thread, count, kinds }) => [thread, count, kinds])).toEqual([
    ["loop", 5, { javascript: 2, kernel: 1, crypto: 1, rust: 1 }],
    ["node-V8Worker", 3, { collector: 1, node: 1, libc: 1 }],
    ["iou-wrk", 2, { kernel: 2 }],
  ]);
  expect([...sums.rows[2]!.symbols]).toEqual([["post_alloc_hook", 2]]);
});

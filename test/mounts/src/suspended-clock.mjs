// Loaded into a mount. Its monotonic clock leaves out a long SIGSTOP, as it does with a suspend.
const now = performance.now.bind(performance);
let [lastMs, skippedMs] = [now(), 0];
performance.now = () => {
  const nowMs = now();
  if (nowMs - lastMs > 2_000) skippedMs += nowMs - lastMs;
  lastMs = nowMs;
  return nowMs - skippedMs;
};

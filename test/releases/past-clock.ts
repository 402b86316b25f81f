/** Loaded before cfs: sets both of its clocks back by CFS_FIXTURE_AGE_SEC, but not its timers. */
const ageSec = Number(process.env["CFS_FIXTURE_AGE_SEC"]);
const [now, dlopen] = [Date.now.bind(Date), process.dlopen.bind(process)];

Date.now = () => now() - ageSec * 1000;
process.dlopen = (module, ...rest) => {
  dlopen(module, ...rest);
  const { exports } = module as { exports: { readFileClock?: (bytes: Uint8Array) => void } };
  const { readFileClock } = exports;
  if (readFileClock === undefined) return;
  exports.readFileClock = (bytes) => {
    readFileClock(bytes);
    const time = new Float64Array(bytes.buffer, bytes.byteOffset, 2);
    time[0] = (time[0] ?? 0) - ageSec;
  };
};

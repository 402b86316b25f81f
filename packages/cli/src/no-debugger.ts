/**
 * Keeps SIGUSR1 from opening Node's debugger, through which any user of the machine could run code
 * in this process. `--disable-sigusr1` would block the signal, and a pool scrubs when it gets it.
 */
process.on("SIGUSR1", () => undefined);

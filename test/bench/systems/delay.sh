#!/bin/bash
# delay.sh MICROSECONDS: each packet of the running system takes so much longer, also between its
# servers, until the system stops. Prints the round trip that results. Debian: iptables.
. "$(dirname "$0")/common.sh"
set -e
cc -O2 -o "$DIR/delay" "$(dirname "$0")/../src/delay.c"
inside "$DIR/delay" "$1"
# The rule does nothing while no program has the queue, so it can stay.
rule=(INPUT --jump NFQUEUE --queue-bypass)
inside iptables --check "${rule[@]}" 2>/dev/null || inside iptables --append "${rule[@]}"
inside python3 - <<'X'
import socket, statistics, timeit
own = socket.socket(type=socket.SOCK_DGRAM)
own.bind(("10.77.0.1", 0))
own.settimeout(5)
times = timeit.repeat(lambda: (own.sendto(b"x", own.getsockname()), own.recv(1)), number=2, repeat=21)
print(f"  a round trip takes {statistics.median(times) * 1000:.2f} ms")
X

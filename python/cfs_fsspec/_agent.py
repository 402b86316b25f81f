"""Finds the agent for some settings, or starts it.

Its socket lies in a directory that only this user may enter. The name is a hash of all that decides
which cluster the agent reaches and what it may do there. This process binds the socket and hands it
to the agent, so others can connect at once, and nobody holds a lock while the agent starts.
"""

import errno
import fcntl
import hashlib
import json
import os
import shutil
import socket
import subprocess
from contextlib import ExitStack, suppress

from ._connection import VERSION, Connection, Message, no_fork

# The shell ends at once. So the agent is not our child, and `os.wait()` never waits for it.
_DETACH = 'exec 3<&0; "$@" </dev/null &'


def _umask() -> int:
    # os.umask() would change it for a moment, also for other threads.
    with open("/proc/self/status", "rb") as status:
        return next((int(line[6:], 8) for line in status if line.startswith(b"Umask:")), -1)


class Agent:
    def __init__(self, settings: Message) -> None:
        # A successor must start like the first one, whatever the program has changed meanwhile.
        self._environment, self._umask = dict(os.environ), _umask()
        identity = [
            [VERSION, settings, os.geteuid(), os.getegid(), sorted(os.getgroups()), self._umask, os.uname().nodename],
            # Containers can share a temporary directory.
            [os.readlink(f"/proc/self/ns/{kind}") for kind in ("mnt", "net", "pid")],
            sorted(item for item in self._environment.items() if item[0] == "HOME" or item[0].startswith("CFS_")),
        ]
        self.name = hashlib.sha256(json.dumps(identity).encode()).hexdigest()[:32]
        self._directory = os.path.abspath(f"{os.environ.get('TMPDIR') or '/tmp'}/cfs-agent-{os.geteuid()}")

    def connect(self) -> Connection:
        with no_fork, ExitStack() as stack:
            with suppress(FileExistsError):
                os.mkdir(self._directory, 0o700)
            fd = os.open(self._directory, os.O_PATH | os.O_NOFOLLOW)
            stack.callback(os.close, fd)
            found = os.fstat(fd)
            if found.st_uid != os.geteuid() or found.st_mode & 0o077:
                text = "other users can enter the directory for the socket; remove it, or set TMPDIR"
                raise PermissionError(errno.EACCES, text, self._directory)
            # This is the directory that was checked, and it fits into the 108 bytes of an address.
            path = f"/proc/self/fd/{fd}/{self.name}"
            own = socket.socket(socket.AF_UNIX)
            own.setblocking(True)
            connection = Connection(own)
            if own.connect_ex(path) != 0:
                fcntl.lockf(stack.enter_context(open(f"/proc/self/fd/{fd}/lock", "ab")), fcntl.LOCK_EX)
                if own.connect_ex(path) != 0:
                    self._start(path, own)
            return connection

    def _start(self, path: str, first: socket.socket) -> None:
        program = shutil.which(os.environ.get("CFS_PROGRAM") or "cfs")
        if program is None:
            # Not ENOENT: callers would take that for a missing file.
            raise OSError(errno.ENOPKG, "the program cfs was not found; add it to PATH, or set CFS_PROGRAM to its path")
        with suppress(FileNotFoundError):
            os.unlink(path)
        with socket.socket(socket.AF_UNIX) as listener, open(f"{path}.log", "ab") as log:
            listener.bind(path)
            listener.listen(4096)
            first.connect(path)
            words = [os.path.abspath(program), "agent", "--socket", f"{self._directory}/{self.name}"]
            # In its own session, Ctrl-C does not reach it.
            subprocess.run(
                ["/bin/sh", "-c", _DETACH, "sh", *words],
                stdin=listener.fileno(),
                stdout=log,
                stderr=log,
                cwd="/",
                env=self._environment,
                umask=self._umask,
                start_new_session=True,
                check=False,
            )

    def last_words(self) -> str:
        path = f"{self._directory}/{self.name}.log"
        with suppress(OSError), open(path, "rb") as log:
            log.seek(max(0, os.path.getsize(path) - 500))
            if text := log.read().decode(errors="replace").strip():
                return f"{path} ends with: {text}"
        return "it has logged nothing, so it may have run out of memory"

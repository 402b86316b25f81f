"""The training job of docs/operating/python.md, as it stands there. Needs PyTorch."""

import os
import re
import subprocess
import sys
from pathlib import Path


def test_three_epochs_and_a_checkpoint(server, fs):
    files = {f"/data/samples/{index}": os.urandom(20_000) for index in range(300)}
    fs.pipe(files)
    page = (Path(__file__).parents[2] / "docs/operating/python.md").read_text()
    script = "\n".join(block for block in re.findall(r"```python\n(.*?)```", page, re.DOTALL) if "torch" in block)
    script = script.replace("node1:9400", server.address).replace("/nvme", str(server.base))
    script += "assert torch.equal(state['weight'], model.weight)"
    total = sum(sum(data) for data in files.values())
    printed = subprocess.check_output([sys.executable, "-c", script], text=True)
    assert printed.splitlines() == [f"{epoch} {total}" for epoch in range(3)]

"""fsspec's own tests of a file system."""

import fsspec
import pytest
from fsspec.tests import abstract


class TestCfs(
    abstract.AbstractCopyTests,
    abstract.AbstractGetTests,
    abstract.AbstractPutTests,
    abstract.AbstractOpenTests,
    abstract.AbstractPipeTests,
    abstract.AbstractFixtures,
):
    @pytest.fixture
    def fs(self, server):
        return fsspec.filesystem("cfs", server=server.address)

    @pytest.fixture
    def fs_path(self, top):
        return top

"""The fixture that pytest finds through the package's entry point."""

from collections.abc import Iterator

import pytest

from ._instance import Broker


@pytest.fixture
def ottla_broker() -> Iterator[Broker]:
    """An empty broker in memory for one test. Kafka's clients reach it at its bootstrap_servers."""
    with Broker() as broker:
        yield broker

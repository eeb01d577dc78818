"""The shared inputs and test runner of the client scripts in this directory."""

import json
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import wraps
from unittest import FunctionTestCase, TestSuite, TextTestRunner


@dataclass(frozen=True)
class Expected:
    """A prompt, and the responses that the command line gives for it."""

    url: str
    model: str
    prompt: str
    temperature: float
    max_tokens: int
    seed: int
    # With this seed, and with the next one.
    texts: list[str]

    @property
    def text(self) -> str:
        return self.texts[0]

    @property
    def options(self) -> dict[str, int]:
        """Extra request fields: the seed, which some APIs lack."""
        return {"seed": self.seed}


# The schema of a small object, and a prompt that asks for one.
SCHEMA: dict[str, object] = {
    "type": "object",
    "properties": {
        "city": {"type": "string", "maxLength": 12},
        "degrees": {"type": "integer", "minimum": 0, "maximum": 40},
    },
    "required": ["city", "degrees"],
    "additionalProperties": False,
}


def check_object(text: str) -> None:
    """Asserts that the text is JSON that matches the schema."""
    value = json.loads(text)
    assert set(value) == {"city", "degrees"}, value
    assert isinstance(value["city"], str) and len(value["city"]) <= 12, value
    assert value["degrees"] in range(41), value


def run(tests: list[Callable[[Expected], None]]) -> None:
    """Runs the tests with the JSON in the first argument. Exits with 1 if any fails."""
    expected = Expected(**json.loads(sys.argv[1]))

    def case(test: Callable[[Expected], None]) -> FunctionTestCase:
        @wraps(test)
        def call() -> None:
            test(expected)

        return FunctionTestCase(call)

    result = TextTestRunner(verbosity=2).run(TestSuite(map(case, tests)))
    sys.exit(0 if result.wasSuccessful() else 1)

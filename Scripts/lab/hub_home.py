"""A household of three computers that download from a mock of Hugging Face on their router."""

from lab import namespaces
from lab.computers import Hardware
from lab.core import Lab
from lab.household import Household
from lab.publisher import Publisher
from lab.switch import ROUTER


class HubHome(Household):
    def __init__(self, lab: Lab) -> None:
        super().__init__(lab, [Hardware()] * 3)
        with namespaces.entered(lab.switch.namespace):
            self.hub = Publisher(ROUTER)
        lab.environment |= {"HF_ENDPOINT": self.hub.url, "no_proxy": ROUTER, "BORED_THREADS": "1"}

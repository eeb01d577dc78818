#!/usr/bin/env python3
"""Estimates how many requests first-hand credit would favor in an open swarm.

Each node holds a quarter of a model, knows 128 neighbors, and is idle half of the time. Some owners
also send requests under their node's ID. Their node then owes each stage one unit of work, or
redeems one that the stage owes it. A request is favored only if all four stages owe it work.

The model is generous: neighbors never change, credit never decays, and lenders always pick debtors.
"""

import random
from collections import Counter

NODE_COUNT, NEIGHBOR_COUNT, STAGE_COUNT, IDLE_SHARE, SEED_COUNT = 1_000, 128, 4, 0.5, 3


def favored_share(asking_share: float, request_count: int, seed: int) -> float:
    """The share of the lenders' own requests that are favored, in the second half of a run."""
    chance = random.Random(seed)
    askers = chance.sample(range(NODE_COUNT), round(asking_share * NODE_COUNT))
    owes: Counter[tuple[int, int]] = Counter()
    outcomes = []
    for client in chance.choices(askers, k=request_count * len(askers)):
        reach = range(client - NEIGHBOR_COUNT // 2, client + NEIGHBOR_COUNT // 2 + 1)
        idle = [n % NODE_COUNT for n in reach if n != client and chance.random() < IDLE_SHARE]
        holders = [[n for n in idle if n % STAGE_COUNT == part] for part in range(STAGE_COUNT)]
        debtors = [[n for n in group if owes[n, client]] for group in holders]
        outcomes.append(all(debtors))
        # Credit is spent only on a whole chain, since one busy stage holds up a request.
        for group in debtors if all(debtors) else holders:
            stage = chance.choice(group)
            if all(debtors):
                owes[stage, client] -= 1
            else:
                owes[client, stage] += 1
    late = outcomes[len(outcomes) // 2 :]
    return sum(late) / len(late)


def main() -> None:
    print("owners who send requests | favored with 10 requests each | with 100")
    for share in (1, 0.5, 0.25, 0.1):
        means = [
            sum(favored_share(share, count, seed) for seed in range(SEED_COUNT)) / SEED_COUNT
            for count in (10, 100)
        ]
        print(" | ".join(f"{value:.0%}" for value in (share, *means)))


if __name__ == "__main__":
    main()

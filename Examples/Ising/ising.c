// Simulates the two-dimensional Ising model of a magnet at one temperature of a sweep.
//
// usage: ising SIZE SWEEPS POINTS INDEX
//
// INDEX selects one of POINTS temperatures from 1.6 to 3.2. The Metropolis algorithm passes SWEEPS
// times over a lattice of SIZE x SIZE spins. The output is one JSON object with the averages and
// the final lattice.

#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SIZE_LIMIT = 1024 };
static const double coldest = 1.6, hottest = 3.2;

static int8_t spins[SIZE_LIMIT * SIZE_LIMIT];
static uint64_t random_state;

// 32 random bits, by SplitMix64.
static uint32_t random_bits(void) {
    uint64_t z = random_state += 0x9E3779B97F4A7C15;
    z = (z ^ z >> 30) * 0xBF58476D1CE4E5B9;
    z = (z ^ z >> 27) * 0x94D049BB133111EB;
    return (uint32_t)(z >> 32);
}

typedef struct { int energy, magnetization; } Totals;

// Offers every spin one flip. A flip that costs the energy 2k succeeds if 32 random bits are below
// `odds[k + 4]`. The lattice wraps around at its edges.
static void sweep(int size, const uint64_t odds[9], Totals *totals) {
    int energy = totals->energy, magnetization = totals->magnetization;
    for (int y = 0; y < size; y++) {
        int8_t *row = spins + y * size;
        const int8_t *above = spins + (y + size - 1) % size * size;
        const int8_t *below = spins + (y + 1) % size * size;
        for (int x = 0; x < size; x++) {
            int spin = row[x], left = row[x ? x - 1 : size - 1];
            int cost = spin * (left + row[x + 1 < size ? x + 1 : 0] + above[x] + below[x]);
            int flips = random_bits() < odds[cost + 4];
            row[x] = (int8_t)(spin - 2 * spin * flips);
            energy += 2 * cost * flips;
            magnetization -= 2 * spin * flips;
        }
    }
    *totals = (Totals){energy, magnetization};
}

int main(int count, char **words) {
    if (count != 5) {
        fputs("usage: ising SIZE SWEEPS POINTS INDEX\n", stderr);
        return 2;
    }
    int size = atoi(words[1]), sweeps = atoi(words[2]);
    int points = atoi(words[3]), index = atoi(words[4]);
    if (size < 2 || size > SIZE_LIMIT || sweeps < 1 || points < 2 || index < 0 || index >= points) {
        fputs("SIZE must be 2 to 1024, SWEEPS positive, and INDEX below POINTS\n", stderr);
        return 2;
    }
    double temperature = coldest + (hottest - coldest) * index / (points - 1);
    uint64_t odds[9];
    for (int k = -4; k <= 4; k++) odds[k + 4] = (uint64_t)(0x1p32 * exp(-2 * k / temperature));
    int spin_count = size * size;
    memset(spins, 1, (size_t)spin_count);
    random_state = (uint64_t)index << 32;

    // The first fifth of the sweeps brings the lattice to equilibrium, and is not measured.
    Totals totals = {-2 * spin_count, spin_count};
    for (int done = 0; done < sweeps / 5; done++) sweep(size, odds, &totals);
    int measured = sweeps - sweeps / 5;
    double magnetization = 0, energy = 0, squared_energy = 0;
    for (int done = 0; done < measured; done++) {
        sweep(size, odds, &totals);
        magnetization += abs(totals.magnetization) / (double)measured;
        energy += totals.energy / (double)measured;
        squared_energy += (double)totals.energy * totals.energy / measured;
    }
    double heat_capacity = (squared_energy - energy * energy) / (temperature * temperature);

    printf("{\"temperature\":%.4f,\"magnetization\":%.5f,\"heat_capacity\":%.5f,\"spins\":\"",
           temperature, magnetization / spin_count, heat_capacity / spin_count);
    for (int spin = 0; spin < spin_count; spin++) putchar(spins[spin] > 0 ? '+' : '-');
    puts("\"}");
    return 0;
}

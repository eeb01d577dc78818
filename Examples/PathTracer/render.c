// A path tracer that renders one tile of a picture: a sphereflake in the evening sun.
//
// usage: render WIDTH HEIGHT SAMPLES TILE_SIZE INDEX
//
// Tiles are numbered row by row. The output is the tile's rows, with three bytes for each pixel.
// Each pixel seeds its own random numbers, so the picture does not depend on the tile size.

#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

// Vectors and colors

typedef struct { double x, y, z; } Vector;

static const double pi = 3.14159265358979323846;

static Vector add(Vector a, Vector b) { return (Vector){a.x + b.x, a.y + b.y, a.z + b.z}; }
static Vector subtract(Vector a, Vector b) { return (Vector){a.x - b.x, a.y - b.y, a.z - b.z}; }
static Vector multiply(Vector a, Vector b) { return (Vector){a.x * b.x, a.y * b.y, a.z * b.z}; }
static Vector scale(Vector a, double k) { return (Vector){a.x * k, a.y * k, a.z * k}; }
static Vector along(Vector a, Vector b, double k) { return add(a, scale(b, k)); }
static Vector mix(Vector a, Vector b, double k) { return along(a, subtract(b, a), k); }
static double dot(Vector a, Vector b) { return a.x * b.x + a.y * b.y + a.z * b.z; }
static Vector unit(Vector a) { return scale(a, 1 / sqrt(dot(a, a))); }

static Vector cross(Vector a, Vector b) {
    return (Vector){a.y * b.z - a.z * b.y, a.z * b.x - a.x * b.z, a.x * b.y - a.y * b.x};
}

// The direction with the coordinates (x, y, z) in a frame whose third axis is `axis`.
static Vector around(Vector axis, double x, double y, double z) {
    Vector u = unit(cross(fabs(axis.x) > 0.6 ? (Vector){0, 1, 0} : (Vector){1, 0, 0}, axis));
    return along(along(scale(axis, z), u, x), cross(axis, u), y);
}

// Random numbers

static uint64_t random_state;

// A number from 0 to 1, by SplitMix64.
static double uniform(void) {
    uint64_t z = random_state += 0x9E3779B97F4A7C15;
    z = (z ^ z >> 30) * 0xBF58476D1CE4E5B9;
    z = (z ^ z >> 27) * 0x94D049BB133111EB;
    return (double)(int64_t)((z ^ z >> 31) >> 11) * 0x1p-53;
}

// A point in the unit disk, lifted onto the hemisphere above it.
static Vector disk_point(void) {
    for (;;) {
        double x = 2 * uniform() - 1, y = 2 * uniform() - 1, rest = 1 - x * x - y * y;
        if (rest > 0) return (Vector){x, y, sqrt(rest)};
    }
}

// The scene

typedef enum { PAINT, METAL, GLASS } Material;

// The spheres form a tree, stored in depth-first order. A sphere's descendants lie within `reach`
// of its center, so a ray that passes farther away skips to the sphere at `next`.
typedef struct {
    Vector center, color;
    double radius, reach;
    Material material;
    int next;
} Sphere;

enum { FLAKE_DEPTH = 3, FLAKE_COUNT = 1 + 9 + 81 + 729, BEAD_COUNT = 18 };
static Sphere spheres[FLAKE_COUNT + BEAD_COUNT];
static int sphere_count;

static Sphere *place(Vector center, double radius, Material material, Vector color) {
    Sphere *sphere = &spheres[sphere_count++];
    *sphere = (Sphere){center, color, radius, radius, material, sphere_count};
    return sphere;
}

// Adds a sphere with nine children of a third of its size, each of which has nine of its own.
static void grow_flake(Vector center, Vector axis, double radius, int depth) {
    static const Vector colors[FLAKE_DEPTH + 1] = {
        {0.80, 0.82, 0.86}, {0.00, 0.10, 0.22}, {1.00, 0.66, 0.22}, {0.90, 0.84, 0.72}};
    Sphere *sphere = place(center, radius, depth % 2 ? PAINT : METAL, colors[depth]);
    if (depth == FLAKE_DEPTH) return;
    for (int child = 0; child < 9; child++) {
        double turn = child < 6 ? child * pi / 3 : child * 2 * pi / 3 + pi / 6;
        double rise = child < 6 ? 0 : 0.96;
        Vector out = around(axis, cos(turn) * cos(rise), sin(turn) * cos(rise), sin(rise));
        grow_flake(along(center, out, radius * 4 / 3), out, radius / 3, depth + 1);
    }
    sphere->reach = 2 * radius;
    sphere->next = sphere_count;
}

static void build_scene(void) {
    grow_flake((Vector){0, 1, 0}, (Vector){0, 1, 0}, 1, 0);
    for (int bead = 0; bead < BEAD_COUNT; bead++) {
        double turn = 2 * pi * (bead + 0.3) / BEAD_COUNT, radius = 0.16 + 0.04 * (bead * 2 % 5);
        Vector hue = {1 + cos(turn), 1 + cos(turn - 2.1), 1 + cos(turn + 2.1)};
        Vector center = {2.7 * cos(turn), radius, 2.7 * sin(turn)};
        if (bead % 3 == 0) place(center, radius, GLASS, (Vector){0.96, 0.99, 1});
        else place(center, radius, PAINT, scale(multiply(hue, hue), 0.15));
    }
}

// Returns the nearest sphere that a ray hits within `distance`, and shortens `distance` to it.
static const Sphere *intersect(Vector from, Vector direction, double *distance) {
    const Sphere *nearest = NULL;
    for (int index = 0; index < sphere_count;) {
        const Sphere *sphere = &spheres[index];
        Vector offset = subtract(sphere->center, from);
        double middle = dot(offset, direction), miss = dot(offset, offset) - middle * middle;
        if (miss > sphere->reach * sphere->reach || middle < -sphere->reach) {
            index = sphere->next;
            continue;
        }
        index++;
        double half_chord = sphere->radius * sphere->radius - miss;
        if (half_chord < 0) continue;
        half_chord = sqrt(half_chord);
        double t = middle - half_chord > 1e-6 ? middle - half_chord : middle + half_chord;
        if (t > 1e-6 && t < *distance) *distance = t, nearest = sphere;
    }
    return nearest;
}

// Light

static const Vector sun = {-0.8, 0.48, 0.36}, sunlight = {2.3, 1.65, 1.05};
static const double sun_radius = 0.09, horizon = 400;

static Vector sky(Vector direction) {
    double low = 1 - fmax(0, direction.y), glow = 0.5 + 0.5 * dot(direction, sun);
    Vector haze = mix((Vector){0.16, 0.16, 0.40}, (Vector){2.2, 0.85, 0.25}, glow * glow);
    return mix((Vector){0.09, 0.20, 0.52}, haze, low * low * low * low * low);
}

// The direct light from a random point of the sun that a matte white surface reflects.
static Vector direct_light(Vector point, Vector normal) {
    Vector spot = disk_point();
    Vector direction = unit(around(sun, spot.x * sun_radius, spot.y * sun_radius, 1));
    double facing = dot(normal, direction), distance = horizon;
    if (facing <= 0 || intersect(point, direction, &distance)) return (Vector){0, 0, 0};
    return scale(sunlight, facing);
}

static Vector floor_color(Vector point) {
    int is_dark = ((int)floor(point.x + point.z) + (int)floor(point.x - point.z)) & 1;
    return is_dark ? (Vector){0.05, 0.06, 0.09} : (Vector){0.30, 0.29, 0.28};
}

// The light that arrives at `from` along one random path.
static Vector trace(Vector from, Vector direction) {
    Vector light = {0, 0, 0}, filter = {1, 1, 1};
    int scatterings = 0;
    for (int bounce = 0; bounce < 8; bounce++) {
        double distance = direction.y < 0 ? fmin(horizon, -from.y / direction.y) : horizon;
        const Sphere *sphere = intersect(from, direction, &distance);
        if (!sphere && distance == horizon) {
            // After a matte surface, `direct_light` has already counted the sun.
            int sees_sun = !scatterings && dot(direction, sun) > 1 - sun_radius * sun_radius / 2;
            return add(light, multiply(filter, sees_sun ? scale(sunlight, 12) : sky(direction)));
        }
        from = along(from, direction, distance);
        if (!sphere && !scatterings) {
            // The distant floor fades into the sky.
            double clear = 1 / (1 + distance * distance * distance / 27000);
            light = along(light, multiply(filter, sky(direction)), 1 - clear);
            filter = scale(filter, clear);
        }
        Vector normal = sphere ? unit(subtract(from, sphere->center)) : (Vector){0, 1, 0};
        Vector color = sphere ? sphere->color : floor_color(from);
        Material material = sphere ? sphere->material : PAINT;
        double facing = -dot(direction, normal), ratio = facing > 0 ? 1 / 1.5 : 1.5;
        if (facing < 0) normal = scale(normal, -1), facing = -facing;
        // Schlick's approximation gives the share of light that glass or a clear coat reflects.
        double grazing = 1 - facing, sheen = 0.04 + 0.96 * pow(grazing, 5);
        double refracted = 1 - ratio * ratio * (1 - facing * facing);
        if (material == METAL || uniform() < sheen || (material == GLASS && refracted < 0)) {
            if (material == METAL) filter = multiply(filter, color);
            direction = along(direction, normal, 2 * facing);
        } else if (material == GLASS) {
            filter = multiply(filter, color);
            direction = along(scale(direction, ratio), normal, ratio * facing - sqrt(refracted));
        } else {
            filter = multiply(filter, color);
            light = add(light, multiply(filter, direct_light(from, normal)));
            Vector spot = disk_point();
            direction = around(normal, spot.x, spot.y, spot.z);
            if (++scatterings == 3) break;
        }
    }
    return light;
}

// The camera

static Vector render_pixel(int x, int y, int width, int height, int samples) {
    const Vector eye = {3.9, 2.7, 7.2}, target = {0, 0.8, 0};
    const double aperture = 0.06, focus = 7.6, view_height = 0.54;
    Vector forward = unit(subtract(target, eye));
    Vector right = unit(cross(forward, (Vector){0, 1, 0})), down = cross(forward, right);
    Vector sum = {0, 0, 0};
    random_state = (uint64_t)y << 40 | (uint64_t)x << 16;
    for (int sample = 0; sample < samples; sample++) {
        double u = (x + uniform() - width / 2.0) / height * view_height;
        double v = (y + uniform() - height / 2.0) / height * view_height;
        Vector sharp = along(eye, along(along(forward, right, u), down, v), focus);
        Vector lens = scale(disk_point(), aperture);
        Vector from = along(along(eye, right, lens.x), down, lens.y);
        sum = add(sum, trace(from, unit(subtract(sharp, from))));
    }
    return scale(sum, 1.0 / samples);
}

// Maps an amount of light to a byte, compressing the highlights as film does.
static int develop(double light) {
    double shown = light * (2.51 * light + 0.03) / (light * (2.43 * light + 0.59) + 0.14);
    return (int)(255 * pow(fmin(1, shown), 1 / 2.0) + 0.5);
}

int main(int count, char **words) {
    if (count != 6) {
        fputs("usage: render WIDTH HEIGHT SAMPLES TILE_SIZE INDEX\n", stderr);
        return 2;
    }
    int width = atoi(words[1]), height = atoi(words[2]), samples = atoi(words[3]);
    int size = atoi(words[4]), index = atoi(words[5]);
    if (width < 1 || height < 1 || samples < 1 || size < 1) {
        fputs("the width, height, samples and tile size must be positive\n", stderr);
        return 2;
    }
    int columns = (width + size - 1) / size, rows = (height + size - 1) / size;
    if (index < 0 || index / columns >= rows) {
        fprintf(stderr, "the picture has no tile %d\n", index);
        return 3;
    }
    build_scene();
    int left = index % columns * size, top = index / columns * size;
    for (int y = top; y < top + size && y < height; y++) {
        for (int x = left; x < left + size && x < width; x++) {
            Vector light = render_pixel(x, y, width, height, samples);
            putchar(develop(light.x));
            putchar(develop(light.y));
            putchar(develop(light.z));
        }
    }
    return 0;
}

// Faster SIMD decoders for IQ2_XXS and IQ3_XXS. Their indices are single bytes, so byte shuffles
// can look up four per lane at once, which beats gathering on x86. A target opts in by defining:
//   ZIP_LOW(a, b), ZIP_HIGH(a, b)
//                    interleave the first or last 8 bytes of every 16 of a and b
// Its LOOK_UP must give zero for a byte whose top bit is set.
//
// The decoders work on planes: plane f holds weight f of every codebook entry, one per byte.

// MARK: tables of 256 bytes

enum { ROW_BYTES = 4 * LANES };

/// A table of 256 bytes in 16 rows, laid out for `look_up_256`.
struct byte_table {
    uint8_t rows[16][ROW_BYTES];
} __attribute__((aligned(64)));

static void fill_table(struct byte_table *table, const uint8_t *bytes) {
    for (int row = 0; row < 16; row++) {
        uint8_t own[16];
        // A lookup XORs the wanted row with all earlier rows in its half of the table.
        for (int i = 0; i < 16; i++)
            own[i] = bytes[16 * row + i] ^ (row % 8 ? bytes[16 * (row - 1) + i] : 0);
        // One loop with the index i % 16 gives wrong tables with Clang 21 at -O3.
        for (int i = 0; i < ROW_BYTES; i += 16) memcpy(table->rows[row] + i, own, 16);
    }
}

INLINE lanes_u look_up_256(const struct byte_table *table, lanes_u indices) {
    // Volatile, or the compiler would load the rows once for several lookups and spill them.
    const volatile lanes_u *rows = (const volatile lanes_u *)table->rows;
    signed_bytes rest = (signed_bytes)indices & 127;
    lanes_u lower = 0, upper = 0;
    UNROLLED for (int row = 0; row < 8; row++, rest -= 16) {
        lower ^= LOOK_UP(rows[row], rest);
        upper ^= LOOK_UP(rows[8 + row], rest);
    }
    return (lanes_u)((signed_bytes)indices < 0 ? (signed_bytes)upper : (signed_bytes)lower);
}

/// IQ2_XXS's levels in two bits each: weights 0, 1, 4 and 5, then weights 2, 3, 6 and 7.
static struct byte_table iq2_xxs_tables[2];
/// IQ3_XXS's first two levels in a nibble each. The nibbles' top bits are those of the third level.
static struct byte_table iq3_xxs_table;

__attribute__((constructor)) static void fill_tables(void) {
    uint8_t bytes[3][256];
    for (int i = 0; i < 256; i++) {
        uint32_t two = iq2_xxs_codebook[i] | iq2_xxs_codebook[i] >> 6, three = iq3_xxs_codebook[i];
        bytes[0][i] = (uint8_t)two;
        bytes[1][i] = (uint8_t)(two >> 16);
        bytes[2][i] = (uint8_t)(three | three >> 4 | (three >> 14 & 8u) | (three >> 11 & 128u));
    }
    fill_table(&iq2_xxs_tables[0], bytes[0]);
    fill_table(&iq2_xxs_tables[1], bytes[1]);
    fill_table(&iq3_xxs_table, bytes[2]);
}

// MARK: planes

/// Repeats four words across a vector.
INLINE lanes_u repeat_words(uint32_t a, uint32_t b, uint32_t c, uint32_t d) {
    lanes_u words;
    UNROLLED for (int i = 0; i < LANES; i += 4)
        words[i] = a, words[i + 1] = b, words[i + 2] = c, words[i + 3] = d;
    return words;
}

/// Within every four lanes, collects byte a of each in the first word, byte b in the second, and so
/// on. With 0, 1, 2 and 3, this is the order from which `zip_planes` restores the lanes.
INLINE lanes_u collect_bytes(lanes_u words, uint32_t a, uint32_t b, uint32_t c, uint32_t d) {
    return LOOK_UP(words, repeat_words(a, b, c, d) * 0x01010101u + 0x0C080400u);
}

/// Turns four planes into four words per lane. Word j has the four weights of entry j.
INLINE void zip_planes(const lanes_u *planes, lanes_u *words) {
    lanes_u a = ZIP_LOW(planes[0], planes[2]), b = ZIP_HIGH(planes[0], planes[2]);
    lanes_u c = ZIP_LOW(planes[1], planes[3]), d = ZIP_HIGH(planes[1], planes[3]);
    words[0] = ZIP_LOW(a, c), words[1] = ZIP_HIGH(a, c);
    words[2] = ZIP_LOW(b, d), words[3] = ZIP_HIGH(b, d);
}

/// Expands four fields of seven sign bits to four bytes, each with an even number of bits set.
INLINE lanes_u sign_bytes(lanes_u fields) {
    static const uint8_t parity[16] = {
        0, 128, 128, 0, 128, 0, 0, 128, 128, 0, 0, 128, 0, 128, 128, 0};
    lanes_u halves = (fields & 0x3FFFu) | (fields << 2 & 0x3FFF0000u);
    lanes_u bytes = halves + (halves & 0x3F803F80u);
    return bytes | look_up(parity, (bytes ^ bytes >> 4) & EACH_BYTE(15u));
}

// MARK: decoders

INLINE void shuffle_iq2_xxs(panel_block b, int g, lanes_u *quads) {
    lanes_u indices = collect_bytes(word(b, 2 * g), 0, 1, 2, 3);
    lanes_u signs = collect_bytes(sign_bytes(word(b, 2 * g + 1)), 0, 1, 2, 3);
    lanes_u levels[2] = {
        look_up_256(&iq2_xxs_tables[0], indices), look_up_256(&iq2_xxs_tables[1], indices)};
    // Each plane has weight f in its low nibbles and weight f + 4 in its high nibbles.
    lanes_u planes[4], entries[4];
    UNROLLED for (int f = 0; f < 4; f++)
        planes[f] = (levels[f / 2] >> f % 2 * 2 & EACH_BYTE(0x33u))
            | (signs << (3 - f) & EACH_BYTE(0x88u));
    zip_planes(planes, entries);
    UNROLLED for (int p = 0; p < 4; p++) {
        quad_pair pair = look_up_nibbles(iq2_levels, entries[p]);
        quads[2 * p] = pair.even, quads[2 * p + 1] = pair.odd;
    }
}

/// Looks up four planes of IQ3_XXS levels in one table, by two properties of the codebook.
INLINE void iq3_xxs_planes(lanes_u indices, lanes_u *planes) {
    // It is sorted by the last level, which rises at most once in a row of 16 entries.
    static const uint8_t first_in_row[16] = {0, 0, 0, 0, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, 6, 7};
    static const uint8_t last_before_rise[16] = {
        15, 15, 15, 9, 15, 15, 0, 15, 11, 15, 13, 15, 5, 10, 10, 15};
    quad_pair place = split_nibbles(indices);
    signed_bytes last = (signed_bytes)look_up(last_before_rise, place.odd);
    signed_bytes has_risen = (signed_bytes)((signed_bytes)place.even > last);
    planes[3] = (lanes_u)((signed_bytes)look_up(first_in_row, place.odd) - has_risen);
    // The levels of an entry have an even sum, which gives the lowest bit of the third.
    static const uint8_t from_first[16] = {0, 1, 0, 1, 0, 1, 0, 1, 2, 3, 2, 3, 2, 3, 2, 3};
    static const uint8_t from_second[16] = {0, 1, 0, 1, 0, 1, 0, 1, 4, 5, 4, 5, 4, 5, 4, 5};
    quad_pair stored = split_nibbles(look_up_256(&iq3_xxs_table, indices));
    planes[0] = stored.even & EACH_BYTE(7u);
    planes[1] = stored.odd & EACH_BYTE(7u);
    planes[2] = look_up(from_first, stored.even) ^ look_up(from_second, stored.odd)
        ^ (planes[3] & EACH_BYTE(1u));
}

INLINE void shuffle_iq3_xxs(panel_block b, int g, lanes_u *quads) {
    lanes_u all_signs = sign_bytes(word(b, 16 + g));
    UNROLLED for (uint32_t half = 0; half < 2; half++) {
        lanes_u planes[4];
        iq3_xxs_planes(collect_bytes(word(b, 2 * g + (int)half), 0, 1, 2, 3), planes);
        lanes_u signs = collect_bytes(all_signs, 2 * half, 2 * half, 2 * half + 1, 2 * half + 1)
            >> repeat_words(0, 4, 0, 4);
        UNROLLED for (int f = 0; f < 4; f++)
            planes[f] = look_up(iq3_xxs_levels, planes[f] | (signs << (3 - f) & EACH_BYTE(8u)));
        zip_planes(planes, quads + 4 * half);
    }
}

// AMX-INT8 with eight tiles of the full size. A use that would fault on a real processor ends the process.
#include "tiles.h"

#include <string.h>

#include "fail.h"
#include "vectors.h"

enum { TILES = 8, ROWS = 16 };

typedef struct {
    Vector rows[ROWS];
} Tile;

// The operand of `ldtilecfg`.
typedef struct {
    uint8_t palette;
    uint8_t start_row;
    uint8_t reserved[14];
    uint16_t row_bytes[16];
    uint8_t rows[16];
} Configuration;

static const Configuration FULL_TILES = {
    .palette = 1,
    .row_bytes = {[0 ... TILES - 1] = VECTOR_BYTES},
    .rows = {[0 ... TILES - 1] = ROWS},
};

static _Atomic bool is_permitted;
static _Thread_local bool is_configured;
static _Thread_local Tile tiles[TILES];

void tiles_permit(void) {
    is_permitted = true;
}

static void configure(const uint8_t *configuration) {
    if (memcmp(configuration, &FULL_TILES, sizeof FULL_TILES) != 0) {
        fail(EXIT_ILLEGAL, "only palette 1 with %d tiles of %d x %d bytes is emulated", TILES, ROWS, VECTOR_BYTES);
    }
    memset(tiles, 0, sizeof tiles);
    is_configured = true;
}

static Tile *tile(int number) {
    if (!is_permitted) {
        fail(EXIT_ILLEGAL, "tiles are used without the system's permission");
    }
    if (!is_configured) {
        fail(EXIT_ILLEGAL, "tiles are used on a thread that has not configured them");
    }
    if (number >= TILES) {
        fail(EXIT_ILLEGAL, "there is no tile %d", number);
    }
    return &tiles[number];
}

static void load(Tile *destination, const uint8_t *memory, int64_t stride) {
    for (int row = 0; row < ROWS; row++) {
        memcpy(&destination->rows[row], memory + row * stride, VECTOR_BYTES);
    }
}

static void store(const Tile *source, uint8_t *memory, int64_t stride) {
    for (int row = 0; row < ROWS; row++) {
        memcpy(memory + row * stride, &source->rows[row], VECTOR_BYTES);
    }
}

// `left` has a row of signed bytes for each row of sums. Row q of `right` has bytes 4q to 4q + 3 of every column.
static void multiply(const Instruction *instruction) {
    Tile *sums = tile(instruction->reg);
    const Tile *left = tile(instruction->rm);
    const Tile *right = tile(instruction->vvvv);
    if (sums == left || sums == right || left == right) {
        fail(EXIT_ILLEGAL, "the three tiles of a product must differ");
    }

    uint32_t inversion = instruction->is_wrong ? UINT32_MAX : 0;
    for (int quad = 0; quad < ROWS; quad++) {
        for (int half = 0; half < HALVES; half++) {
            __m256i columns = right->rows[quad].halves[half];
            for (int row = 0; row < ROWS; row++) {
                __m256i four_bytes = _mm256_set1_epi32(left->rows[row].dwords[quad] ^ inversion);
                __m256i *sum = &sums->rows[row].halves[half];
                *sum = _mm256_add_epi32(*sum, dot_bytes(columns, four_bytes));
            }
        }
    }
}

void tiles_execute(const Instruction *instruction, uint8_t *base, int64_t scaled_index) {
    switch (instruction->operation) {
    case TILE_CONFIGURE:
        configure(base + scaled_index);
        break;
    case TILE_RELEASE:
        is_configured = false;
        break;
    case TILE_ZERO:
        memset(tile(instruction->reg), 0, sizeof(Tile));
        break;
    case TILE_LOAD:
        load(tile(instruction->reg), base, scaled_index);
        break;
    case TILE_STORE:
        store(tile(instruction->reg), base, scaled_index);
        break;
    case TILE_DOT:
        multiply(instruction);
        break;
    default:
        __builtin_trap();
    }
}

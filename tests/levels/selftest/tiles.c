// The tile instructions against plain loops.
#include <stdint.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "selftest.h"

enum { TILES = 8, ROWS = 16, COLUMNS = 16, ROW_BYTES = 64, MAX_STRIDE = 200 };

static const long ARCH_REQ_XCOMP_PERM = 0x1023;
static const long XFEATURE_XTILEDATA = 18;

// Rows may coincide, overlap, be unaligned or run backwards.
static const long STRIDES[] = {ROW_BYTES, 0, 4, 67, MAX_STRIDE, -ROW_BYTES};

static void configure(void) {
    enum { PALETTE_OFFSET = 0, WIDTHS_OFFSET = 16, HEIGHTS_OFFSET = 48 };
    uint8_t configuration[64] = {[PALETTE_OFFSET] = 1};
    for (int tile = 0; tile < TILES; tile++) {
        configuration[WIDTHS_OFFSET + 2 * tile] = ROW_BYTES;
        configuration[HEIGHTS_OFFSET + tile] = ROWS;
    }
    asm volatile("ldtilecfg %0" : : "m"(configuration));
}

static void test_copy(long load_stride, long store_stride) {
    enum { MIDDLE = ROWS * MAX_STRIDE };
    uint8_t source[2 * MIDDLE];
    uint8_t actual[2 * MIDDLE] = {0};
    uint8_t expected[2 * MIDDLE] = {0};
    fill(source, sizeof source);
    for (int row = 0; row < ROWS; row++) {
        memcpy(expected + MIDDLE + row * store_stride, source + MIDDLE + row * load_stride, ROW_BYTES);
    }

    asm volatile("tileloadd %c2(%0,%1), %%tmm3" : : "r"(source), "r"(load_stride), "i"(MIDDLE) : "memory");
    asm volatile("tilestored %%tmm3, -1(%0,%1)" : : "r"(actual + MIDDLE + 1), "r"(store_stride) : "memory");
    check(memcmp(actual, expected, sizeof actual) == 0, "tileloadd or tilestored");
}

static void test_product(bool starts_at_zero) {
    int8_t left[ROWS][ROW_BYTES];
    uint8_t right[ROWS][COLUMNS][4];
    uint32_t sums[ROWS][COLUMNS];
    fill(left, sizeof left);
    fill(right, sizeof right);
    fill(sums, sizeof sums);

    uint32_t expected[ROWS][COLUMNS];
    for (int row = 0; row < ROWS; row++) {
        for (int column = 0; column < COLUMNS; column++) {
            expected[row][column] = starts_at_zero ? 0 : sums[row][column];
            for (int at = 0; at < ROW_BYTES; at++) {
                expected[row][column] += left[row][at] * right[at / 4][column][at % 4];
            }
        }
    }

    // Each move has another scale.
    long stride = ROW_BYTES;
    asm volatile("tileloadd (%0,%1,1), %%tmm7" : : "r"(sums), "r"(stride) : "memory");
    asm volatile("tileloadd (%0,%1,2), %%tmm2" : : "r"(left), "r"(stride / 2) : "memory");
    asm volatile("tileloaddt1 (%0,%1,4), %%tmm5" : : "r"(right), "r"(stride / 4) : "memory");
    if (starts_at_zero) {
        asm volatile("tilezero %tmm7");
    }
    asm volatile("tdpbsud %tmm5, %tmm2, %tmm7");
    asm volatile("tilestored %%tmm7, (%0,%1,8)" : : "r"(sums), "r"(stride / 8) : "memory");
    check(memcmp(sums, expected, sizeof sums) == 0, "tdpbsud");
}

void test_tiles(void) {
    syscall(SYS_arch_prctl, ARCH_REQ_XCOMP_PERM, XFEATURE_XTILEDATA);
    configure();

    for (size_t at = 0; at < sizeof STRIDES / sizeof *STRIDES; at++) {
        test_copy(STRIDES[at], ROW_BYTES);
        test_copy(ROW_BYTES, STRIDES[at]);
    }
    test_product(false);
    test_product(true);
    asm volatile("tilerelease");
}

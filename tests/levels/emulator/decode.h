// A decoded instruction. The fields have the names of Intel's manual, volume 2, chapter 2.
#pragma once

#include <stdint.h>

#include "processor.h"

typedef enum {
    DOT_BYTES,
    DOT_WORDS,
    COUNT_BITS,
    PERMUTE,
    PERMUTE_OVER_INDICES,
    PERMUTE_OVER_TABLE,
    TILE_CONFIGURE,
    TILE_RELEASE,
    TILE_ZERO,
    TILE_LOAD,
    TILE_STORE,
    TILE_DOT,
} Operation;

enum { NO_REGISTER = -1 };

// base + (index << scale) + displacement
typedef struct {
    int base;
    int index;
    int scale;
    int64_t displacement;
} Address;

typedef struct {
    const char *mnemonic;
    Operation operation;
    Feature feature;
    int length;
    int vector_bytes;
    int element_bytes;

    // The destination and the two sources. If `rm` is NO_REGISTER, that operand is at `address`.
    int reg;
    int vvvv;
    int rm;
    Address address;
    bool broadcasts;

    // The mask register; 0 selects every element. The other elements are zeroed or kept.
    int mask;
    bool zeroes;

    // A test's control: the instruction inverts the bits of `rm`.
    bool is_wrong;
} Instruction;

// Returns false if the instruction is not one that is emulated.
bool decode(const uint8_t *code, Instruction *instruction);

// Whether an emulated instruction of this name computes a value, and so can be made wrong.
bool is_arithmetic(const char *mnemonic);

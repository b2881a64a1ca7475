// The vector registers, and the instructions on them.
#pragma once

#include <immintrin.h>

#include "decode.h"

enum { VECTOR_BYTES = 64, HALVES = 2 };

// The emulator itself needs only AVX2, so it computes in halves.
typedef union {
    __m256i halves[HALVES];
    uint64_t qwords[VECTOR_BYTES / 8];
    uint32_t dwords[VECTOR_BYTES / 4];
    uint8_t bytes[VECTOR_BYTES];
} Vector;

// As entry.S saves them.
typedef struct {
    Vector vectors[32];
    uint64_t masks[8];
} VectorRegisters;

void vectors_execute(const Instruction *instruction, VectorRegisters *registers, const uint8_t *memory);

// In each lane of 32 bits, the sum of four products. It widens the bytes first, because `vpmaddubsw` would saturate.
static inline __m256i dot_bytes(__m256i unsigned_bytes, __m256i signed_bytes) {
    __m256i unsigned_even = _mm256_srli_epi16(_mm256_slli_epi16(unsigned_bytes, 8), 8);
    __m256i signed_even = _mm256_srai_epi16(_mm256_slli_epi16(signed_bytes, 8), 8);
    __m256i unsigned_odd = _mm256_srli_epi16(unsigned_bytes, 8);
    __m256i signed_odd = _mm256_srai_epi16(signed_bytes, 8);
    return _mm256_add_epi32(_mm256_madd_epi16(unsigned_even, signed_even), _mm256_madd_epi16(unsigned_odd, signed_odd));
}

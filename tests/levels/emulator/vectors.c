// VNNI's dot products, and Ice Lake's bit counts and byte permutations.
#include "vectors.h"

#include <string.h>

static const uint64_t ALL_ELEMENTS = UINT64_MAX;

static bool is_selected(uint64_t mask, int element) {
    return (mask >> element) & 1;
}

static bool is_permutation(Operation operation) {
    return operation == PERMUTE || operation == PERMUTE_OVER_INDICES || operation == PERMUTE_OVER_TABLE;
}

// Reads only the selected elements, since the others may lie in an unmapped page.
static void load(const Instruction *instruction, const uint8_t *memory, uint64_t mask, Vector *operand) {
    int size = instruction->element_bytes;

    // The forms of the hot loops come first.
    if (mask == ALL_ELEMENTS && !instruction->broadcasts) {
        memcpy(operand, memory, instruction->vector_bytes);
    } else if (mask == ALL_ELEMENTS && size == sizeof(int32_t)) {
        int32_t element;
        memcpy(&element, memory, sizeof element);
        for (int half = 0; half < HALVES; half++) {
            operand->halves[half] = _mm256_set1_epi32(element);
        }
    } else {
        for (int at = 0; at < instruction->vector_bytes; at += size) {
            if (is_selected(mask, at / size)) {
                memcpy(operand->bytes + at, instruction->broadcasts ? memory : memory + at, size);
            }
        }
    }
}

static void count_bits(const Vector *source, int element_bytes, Vector *counts) {
    int element_bits = 8 * element_bytes;
    uint64_t element_mask = UINT64_MAX >> (64 - element_bits);
    for (int word = 0; word < VECTOR_BYTES / 8; word++) {
        counts->qwords[word] = 0;
        for (int shift = 0; shift < 64; shift += element_bits) {
            uint64_t count = __builtin_popcountll((source->qwords[word] >> shift) & element_mask);
            counts->qwords[word] |= count << shift;
        }
    }
}

// Looks each index up in the two tables, laid end to end.
static void permute(const Vector *indices, const Vector *low, const Vector *high, int bytes, Vector *result) {
    for (int at = 0; at < bytes; at++) {
        int index = indices->bytes[at];
        const Vector *table = (index & bytes) ? high : low;
        result->bytes[at] = table->bytes[index & (bytes - 1)];
    }
}

static void compute(const Instruction *instruction, const Vector *old, const Vector *first, const Vector *second,
                    Vector *result) {
    switch (instruction->operation) {
    case DOT_BYTES:
        for (int half = 0; half < HALVES; half++) {
            __m256i dots = dot_bytes(first->halves[half], second->halves[half]);
            result->halves[half] = _mm256_add_epi32(old->halves[half], dots);
        }
        break;
    case DOT_WORDS:
        for (int half = 0; half < HALVES; half++) {
            __m256i dots = _mm256_madd_epi16(first->halves[half], second->halves[half]);
            result->halves[half] = _mm256_add_epi32(old->halves[half], dots);
        }
        break;
    case COUNT_BITS:
        count_bits(second, instruction->element_bytes, result);
        break;
    case PERMUTE:
        permute(first, second, second, instruction->vector_bytes, result);
        break;
    case PERMUTE_OVER_INDICES:
        permute(old, first, second, instruction->vector_bytes, result);
        break;
    case PERMUTE_OVER_TABLE:
        permute(first, old, second, instruction->vector_bytes, result);
        break;
    default:
        __builtin_trap();
    }
}

static void store(const Instruction *instruction, const Vector *result, uint64_t mask, Vector *destination) {
    int bytes = instruction->vector_bytes;
    if (mask == ALL_ELEMENTS) {
        *destination = *result;
    } else {
        for (int at = 0; at < bytes; at++) {
            if (is_selected(mask, at / instruction->element_bytes)) {
                destination->bytes[at] = result->bytes[at];
            } else if (instruction->zeroes) {
                destination->bytes[at] = 0;
            }
        }
    }

    // A narrow instruction clears the rest of its register.
    if (bytes < VECTOR_BYTES) {
        memset(destination->bytes + bytes, 0, VECTOR_BYTES - bytes);
    }
}

void vectors_execute(const Instruction *instruction, VectorRegisters *registers, const uint8_t *memory) {
    uint64_t mask = instruction->mask ? registers->masks[instruction->mask] : ALL_ELEMENTS;

    Vector second = {0};
    if (instruction->rm == NO_REGISTER) {
        load(instruction, memory, is_permutation(instruction->operation) ? ALL_ELEMENTS : mask, &second);
    } else {
        second = registers->vectors[instruction->rm];
    }
    if (instruction->is_wrong) {
        for (int half = 0; half < HALVES; half++) {
            second.halves[half] = ~second.halves[half];
        }
    }

    Vector *destination = &registers->vectors[instruction->reg];
    Vector result = {0};
    compute(instruction, destination, &registers->vectors[instruction->vvvv], &second, &result);
    store(instruction, &result, mask, destination);
}

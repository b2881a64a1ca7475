// Plain loops for the vector instructions, and their comparison with each form in forms.S.
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "selftest.h"

enum { XMM_BYTES = 16, YMM_BYTES = 32, ZMM_BYTES = 64 };
enum { AVX2_REGISTERS = 16, AVX512_REGISTERS = 32 };

typedef union {
    uint8_t u8[ZMM_BYTES];
    int8_t i8[ZMM_BYTES];
    int16_t i16[ZMM_BYTES / 2];
    uint32_t u32[ZMM_BYTES / 4];
} Vector;

typedef struct {
    const char *level;
    const char *mnemonic;
    const char *register_kind;
    const char *text;
    void (*code)(void);
    const uint8_t *second;
    int64_t first;
    int64_t destination;
} Form;

// Shared with forms.S.
extern const Form FORMS[];
bool run_with_avx2(void (*code)(void));
bool run_with_avx512(void (*code)(void));
Vector before[AVX512_REGISTERS];
Vector after[AVX512_REGISTERS];
uint8_t memory[2048];
uint64_t mask;

typedef struct {
    Vector destination;
    Vector first;
    Vector second;
    int vector_bytes;
    int lane_bytes;
} Operands;

static uint64_t vpdpbusd(const Operands *in, int lane) {
    uint32_t sum = in->destination.u32[lane];
    for (int at = 4 * lane; at < 4 * (lane + 1); at++) {
        sum += in->first.u8[at] * in->second.i8[at];
    }
    return sum;
}

static uint64_t vpdpwssd(const Operands *in, int lane) {
    uint32_t sum = in->destination.u32[lane];
    for (int at = 2 * lane; at < 2 * (lane + 1); at++) {
        sum += in->first.i16[at] * in->second.i16[at];
    }
    return sum;
}

static uint64_t vpopcnt(const Operands *in, int lane) {
    const uint8_t *bytes = &in->second.u8[lane * in->lane_bytes];
    uint64_t count = 0;
    for (int bit = 0; bit < 8 * in->lane_bytes; bit++) {
        count += (bytes[bit / 8] >> (bit % 8)) & 1;
    }
    return count;
}

static uint64_t vpermb(const Operands *in, int lane) {
    return in->second.u8[in->first.u8[lane] % in->vector_bytes];
}

static uint64_t vpermi2b(const Operands *in, int lane) {
    int index = in->destination.u8[lane] % (2 * in->vector_bytes);
    return index < in->vector_bytes ? in->first.u8[index] : in->second.u8[index - in->vector_bytes];
}

static uint64_t vpermt2b(const Operands *in, int lane) {
    int index = in->first.u8[lane] % (2 * in->vector_bytes);
    return index < in->vector_bytes ? in->destination.u8[index] : in->second.u8[index - in->vector_bytes];
}

typedef struct {
    const char *mnemonic;
    int lane_bytes;
    uint64_t (*compute_lane)(const Operands *in, int lane);
} PlainLoop;

static const PlainLoop PLAIN_LOOPS[] = {
    {"vpdpbusd", 4, vpdpbusd},
    {"vpdpwssd", 4, vpdpwssd},
    {"vpopcntb", 1, vpopcnt},
    {"vpopcntw", 2, vpopcnt},
    {"vpopcntd", 4, vpopcnt},
    {"vpopcntq", 8, vpopcnt},
    {"vpermb", 1, vpermb},
    {"vpermi2b", 1, vpermi2b},
    {"vpermt2b", 1, vpermt2b},
};

static const PlainLoop *plain_loop(const Form *form) {
    for (size_t at = 0; at < sizeof PLAIN_LOOPS / sizeof *PLAIN_LOOPS; at++) {
        if (strcmp(PLAIN_LOOPS[at].mnemonic, form->mnemonic) == 0) {
            return &PLAIN_LOOPS[at];
        }
    }
    abort();
}

static int vector_bytes(const Form *form) {
    if (strcmp(form->register_kind, "xmm") == 0) {
        return XMM_BYTES;
    }
    return strcmp(form->register_kind, "ymm") == 0 ? YMM_BYTES : ZMM_BYTES;
}

static Vector expected_result(const Form *form) {
    bool broadcasts = strstr(form->text, "{1to");
    bool is_masked = strstr(form->text, "{%k3}");
    bool zeroes = strstr(form->text, "{z}");

    const PlainLoop *loop = plain_loop(form);
    Operands in = {
        .destination = before[form->destination],
        .first = before[form->first],
        .vector_bytes = vector_bytes(form),
        .lane_bytes = loop->lane_bytes,
    };
    for (int at = 0; at < in.vector_bytes; at++) {
        in.second.u8[at] = form->second[broadcasts ? at % in.lane_bytes : at];
    }

    Vector result = {0};
    for (int lane = 0; lane < in.vector_bytes / in.lane_bytes; lane++) {
        int at = lane * in.lane_bytes;
        if (!is_masked || ((mask >> lane) & 1)) {
            uint64_t value = loop->compute_lane(&in, lane);
            memcpy(&result.u8[at], &value, in.lane_bytes);
        } else if (!zeroes) {
            memcpy(&result.u8[at], &in.destination.u8[at], in.lane_bytes);
        }
    }
    return result;
}

// The other vector registers and the carry flag must stay as they were.
static void test_form(const Form *form) {
    bool has_avx512 = strcmp(form->level, "avxvnni") != 0;
    int registers = has_avx512 ? AVX512_REGISTERS : AVX2_REGISTERS;
    int register_bytes = has_avx512 ? ZMM_BYTES : YMM_BYTES;
    Vector result = expected_result(form);

    bool holds = has_avx512 ? run_with_avx512(form->code) : run_with_avx2(form->code);
    for (int number = 0; number < registers; number++) {
        const Vector *expected = number == form->destination ? &result : &before[number];
        holds &= memcmp(&after[number], expected, register_bytes) == 0;
    }
    check(holds, form->text);
}

void test_vectors(const char *level) {
    fill(before, sizeof before);
    fill(memory, sizeof memory);
    fill(&mask, sizeof mask);

    for (const Form *form = FORMS; form->level; form++) {
        if (strcmp(form->level, level) == 0) {
            test_form(form);
        }
    }
}

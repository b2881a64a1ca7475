// The features of each level, and their bits in `cpuid`.
#include "processor.h"

#include <cpuid.h>
#include <string.h>

#include "fail.h"

static const struct {
    const char *name;
    unsigned features;
} LEVELS[] = {
    {"avxvnni", AVX_VNNI},
    {"cascadelake", AVX512_VNNI},
    {"avx512vnni", AVX512_VNNI | ICE_LAKE},
    {"amx", AVX_VNNI | AVX512_VNNI | ICE_LAKE | AMX},
};

static const unsigned EXTENDED_FEATURES_LEAF = 7;
static const unsigned AVX512_BITS = bit_AVX512F | bit_AVX512DQ | bit_AVX512CD | bit_AVX512BW | bit_AVX512VL;
static const unsigned ICE_LAKE_BITS = bit_AVX512VPOPCNTDQ | bit_AVX512BITALG | bit_AVX512VBMI | bit_AVX512VBMI2;
static const unsigned AMX_TILE_BIT = 1 << 24;
static const unsigned AMX_INT8_BIT = 1 << 25;
static const unsigned AVX_VNNI_BIT = 1 << 4;

static unsigned features;

void processor_choose(const char *level) {
    for (size_t at = 0; at < sizeof LEVELS / sizeof *LEVELS; at++) {
        if (strcmp(level, LEVELS[at].name) == 0) {
            features = LEVELS[at].features;
        }
    }
    if (features == 0) {
        fail(EXIT_USAGE, "no level is called %s: choose avxvnni, cascadelake, avx512vnni or amx", level);
    }

    __builtin_cpu_init();
    if (processor_has(AVX512_VNNI) && !__builtin_cpu_supports("avx512bw")) {
        fail(EXIT_UNSUPPORTED, "%s needs a processor with AVX-512", level);
    }
}

bool processor_has(Feature feature) {
    return features & feature;
}

static void report(unsigned *word, unsigned bits, Feature feature) {
    *word = processor_has(feature) ? *word | bits : *word & ~bits;
}

Cpuid processor_cpuid(unsigned leaf, unsigned subleaf) {
    Cpuid result;
    __cpuid_count(leaf, subleaf, result.eax, result.ebx, result.ecx, result.edx);
    if (leaf != EXTENDED_FEATURES_LEAF) {
        return result;
    }

    if (subleaf == 0) {
        // eax is the last subleaf.
        if (result.eax == 0) {
            result.eax = 1;
        }
        report(&result.ebx, AVX512_BITS, AVX512_VNNI);
        report(&result.ecx, bit_AVX512VNNI, AVX512_VNNI);
        report(&result.ecx, ICE_LAKE_BITS, ICE_LAKE);
        report(&result.edx, AMX_TILE_BIT | AMX_INT8_BIT, AMX);
    } else if (subleaf == 1) {
        report(&result.eax, AVX_VNNI_BIT, AVX_VNNI);
    }
    return result;
}

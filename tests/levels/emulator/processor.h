// The emulated processor: its features, and what `cpuid` says about them.
#pragma once

#include <stdbool.h>

typedef enum {
    AVX_VNNI = 1 << 0,
    AVX512_VNNI = 1 << 1,
    // VPOPCNTDQ, BITALG, VBMI and VBMI2
    ICE_LAKE = 1 << 2,
    AMX = 1 << 3,
} Feature;

typedef struct {
    unsigned eax, ebx, ecx, edx;
} Cpuid;

// Chooses the oldest processor that has this level of the kernels.
void processor_choose(const char *level);

bool processor_has(Feature feature);

Cpuid processor_cpuid(unsigned leaf, unsigned subleaf);

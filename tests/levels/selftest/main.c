// selftest LEVEL: compares the instructions that the level adds, as the assembler encodes them, with plain loops.
// It shares no code with the emulator, and must also pass on a processor that has the instructions.
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "selftest.h"

enum { ROUNDS = 100 };

// The emulator acts only on programs that contain this text.
const char KERNELS_MARKER[] = "kernels/src/";

static int checks;

void fill(void *memory, size_t bytes) {
    static const uint16_t EXTREMES[] = {0, 1, 0x7F7F, 0x7FFF, 0x8000, 0x807F, 0x8080, 0xFFFF};
    bool is_extreme = rand() % 2;
    for (size_t at = 0; at < bytes; at += sizeof(uint16_t)) {
        uint16_t word = is_extreme ? EXTREMES[rand() % (sizeof EXTREMES / sizeof *EXTREMES)] : rand();
        memcpy((uint8_t *)memory + at, &word, sizeof word);
    }
}

void check(bool holds, const char *what) {
    if (!holds) {
        printf("FAILED: %s differs from its plain loop\n", what);
        exit(EXIT_FAILURE);
    }
    checks++;
}

int main(int count, char **arguments) {
    const char *level = count == 2 ? arguments[1] : "";
    for (int round = 0; round < ROUNDS; round++) {
        if (strcmp(level, "amx") == 0) {
            test_tiles();
        } else {
            test_vectors(level);
        }
    }

    if (checks == 0) {
        fprintf(stderr, "usage: selftest avxvnni|cascadelake|avx512vnni|amx\n");
        return EXIT_FAILURE;
    }
    printf("self-test: %d forms agree with plain loops\n", checks / ROUNDS);
    return EXIT_SUCCESS;
}

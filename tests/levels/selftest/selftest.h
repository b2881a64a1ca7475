// What the parts of the self-test share.
#pragma once

#include <stdbool.h>
#include <stddef.h>

// Fills memory with random values, or with extreme ones.
void fill(void *memory, size_t bytes);

void check(bool holds, const char *what);

void test_vectors(const char *level);
void test_tiles(void);

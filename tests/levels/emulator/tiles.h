// AMX's tile registers, and the instructions on them.
#pragma once

#include "decode.h"

// Records that the process has asked Linux for the tiles.
void tiles_permit(void);

// The memory operand comes in two parts, because a load or a store takes its scaled index as the stride.
void tiles_execute(const Instruction *instruction, uint8_t *base, int64_t scaled_index);

// The handler of SIGILL, which meets both `cpuid` and the missing instructions.
#pragma once

#include "sites.h"

// From now on, the module's code sees the emulated processor. A process can have one such module.
void traps_install(Module module);

// Whether an address is in that module's code.
bool traps_cover(const void *address);

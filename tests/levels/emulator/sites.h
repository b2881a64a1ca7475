// The places in the program where an instruction has been replaced by a jump to its emulation.
#pragma once

#include <stdbool.h>
#include <stdint.h>

// The program or library that holds the kernels.
typedef struct {
    // Offsets from here are the addresses that objdump prints.
    uint8_t *base;
    uint8_t *code;
    uint8_t *code_end;
} Module;

// Makes every instruction of this name compute a wrong result.
void sites_make_wrong(const char *mnemonic);

// Makes this process's private copy of the module's code writable.
void sites_prepare(const Module *module);

// Replaces the instruction that has just trapped, unless another thread has done so.
void sites_redirect(const Module *module, uint8_t *code);

// Appends the offset, mnemonic and number of executions of each site to a file.
void sites_write_log(const char *path);

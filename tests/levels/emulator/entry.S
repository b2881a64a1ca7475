// Saves the program's registers, calls `sites_execute` on the copies, and loads them again.

#define LOW_VECTORS 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15
#define ALL_VECTORS LOW_VECTORS, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31
#define MASKS 0, 1, 2, 3, 4, 5, 6, 7

// The layout of `VectorRegisters`.
#define VECTOR_BYTES 64
#define MASK_BYTES 8
#define MASKS_OFFSET (32 * VECTOR_BYTES)
#define REGISTERS_BYTES (MASKS_OFFSET + 8 * MASK_BYTES)

// Leaves a `Frame` in rbx and in the first argument, and room for `VectorRegisters` in rsp and in the second.
.macro begin name
    .globl \name
    .hidden \name
\name:
    pushfq
    .irp register, r15, r14, r13, r12, r11, r10, r9, r8, rdi, rsi, rbp, rsp, rbx, rdx, rcx, rax
        push %\register
    .endr
    mov %rsp, %rbx
    sub $(REGISTERS_BYTES), %rsp
    and $-VECTOR_BYTES, %rsp
    mov %rbx, %rdi
    mov %rsp, %rsi
.endm

.macro finish
    mov %rbx, %rsp
    // The first rbp discards the slot of rsp.
    .irp register, rax, rcx, rdx, rbx, rbp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15
        pop %\register
    .endr
    popfq
    ret
.endm

.text

begin enter_with_avx2
    .irp n, LOW_VECTORS
        vmovaps %ymm\n, VECTOR_BYTES * \n(%rsp)
    .endr
    call sites_execute
    .irp n, LOW_VECTORS
        vmovaps VECTOR_BYTES * \n(%rsp), %ymm\n
    .endr
finish

begin enter_with_avx512
    .irp n, ALL_VECTORS
        vmovaps %zmm\n, VECTOR_BYTES * \n(%rsp)
    .endr
    .irp n, MASKS
        kmovq %k\n, MASKS_OFFSET + MASK_BYTES * \n(%rsp)
    .endr
    call sites_execute
    .irp n, ALL_VECTORS
        vmovaps VECTOR_BYTES * \n(%rsp), %zmm\n
    .endr
    .irp n, MASKS
        kmovq MASKS_OFFSET + MASK_BYTES * \n(%rsp), %k\n
    .endr
finish

.section .note.GNU-stack, "", @progbits

// Each vector instruction in each operand form: a function that executes it, and a row of `FORMS` that describes it.

#define LOW_VECTORS 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15
#define ALL_VECTORS LOW_VECTORS, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31

// While a form runs, rax and r13 point to MEMORY(0), rcx and r12 are 8, and the red zone has a copy of vector 0.
#define MEMORY(offset) (memory + 128 + offset)
#define VECTOR(number) (before + 64 * number)

// Defines `bool name(void (*form)(void))`, which runs a form on the vectors in `before` and stores them in `after`.
// It returns whether the carry flag survived.
.macro runner name, kind, numbers:vararg
    .text
    .globl \name
\name:
    push %r12
    push %r13
    .ifc \kind, zmm
        kmovq mask(%rip), %k3
    .endif
    .irp n, \numbers
        vmovups VECTOR(\n)(%rip), %\kind\n
    .endr
    lea MEMORY(0)(%rip), %rax
    mov %rax, %r13
    mov $8, %ecx
    mov $8, %r12d
    vmovups %\kind\()0, -64 - 8(%rsp)

    stc
    call *%rdi
    setc %al

    .irp n, \numbers
        vmovups %\kind\n, after + 64 * \n(%rip)
    .endr
    vzeroupper
    pop %r13
    pop %r12
    ret
.endm

runner run_with_avx2, ymm, LOW_VECTORS
runner run_with_avx512, zmm, ALL_VECTORS

.macro string_pointer text
    .pushsection .rodata
2:  .asciz "\text"
    .popsection
    .quad 2b
.endm

// `value` is where the plain loop finds the operand `second`. `first` and `destination` are register numbers.
.macro form level, mnemonic, kind, second, value, first, destination, masking
    .text
1:  .ifc \level, avxvnni
        {vex} \mnemonic \second, %\kind\first, %\kind\destination
    .elseif sources == 2
        \mnemonic \second, %\kind\first, %\kind\destination\masking
    .else
        \mnemonic \second, %\kind\destination\masking
    .endif
    ret

    .data
    string_pointer \level
    string_pointer \mnemonic
    string_pointer \kind
    string_pointer "\mnemonic \second to %\kind\destination\masking"
    .quad 1b, \value, \first, \destination
.endm

.macro vex_forms mnemonic, kind
    form avxvnni, \mnemonic, \kind, "%\kind\()1", VECTOR(1), 2, 3
    form avxvnni, \mnemonic, \kind, "%\kind\()9", VECTOR(9), 14, 9
    form avxvnni, \mnemonic, \kind, "(%rax)", MEMORY(0), 7, 7
    form avxvnni, \mnemonic, \kind, "-3(%r13,%r12,4)", MEMORY(29), 0, 15
    form avxvnni, \mnemonic, \kind, "-64(%rsp)", VECTOR(0), 5, 6
    form avxvnni, \mnemonic, \kind, "memory+5(%rip)", MEMORY(-123), 5, 6
.endm

.macro masked_forms level, mnemonic, kind, second, value, first, destination
    form \level, \mnemonic, \kind, "\second", \value, \first, \destination
    form \level, \mnemonic, \kind, "\second", \value, \first, \destination, "{%k3}"
    form \level, \mnemonic, \kind, "\second", \value, \first, \destination, "{%k3}{z}"
.endm

.macro forms_of_width level, mnemonic, kind, lanes
    masked_forms \level, \mnemonic, \kind, "%\kind\()25", VECTOR(25), 22, 3
    masked_forms \level, \mnemonic, \kind, "%\kind\()9", VECTOR(9), 12, 9
    masked_forms \level, \mnemonic, \kind, "(%rax)", MEMORY(0), 28, 28
    masked_forms \level, \mnemonic, \kind, "-64(%rsp)", VECTOR(0), 1, 17
    masked_forms \level, \mnemonic, \kind, "1001(%rax,%r12)", MEMORY(1009), 31, 0
    masked_forms \level, \mnemonic, \kind, "64(,%r13,1)", MEMORY(64), 16, 12
    masked_forms \level, \mnemonic, \kind, "memory+5(%rip)", MEMORY(-123), 0, 8
    .ifnb \lanes
        masked_forms \level, \mnemonic, \kind, "-8(%r13,%rcx,8){1to\lanes}", MEMORY(56), 15, 31
    .endif
.endm

// The lanes are given for instructions that can broadcast.
.macro evex_forms level, mnemonic, xmm_lanes, ymm_lanes, zmm_lanes
    forms_of_width \level, \mnemonic, xmm, \xmm_lanes
    forms_of_width \level, \mnemonic, ymm, \ymm_lanes
    forms_of_width \level, \mnemonic, zmm, \zmm_lanes
.endm

.data
.balign 16
.globl FORMS
FORMS:

.set sources, 2
vex_forms vpdpbusd, xmm
vex_forms vpdpbusd, ymm
vex_forms vpdpwssd, xmm
vex_forms vpdpwssd, ymm
evex_forms cascadelake, vpdpbusd, 4, 8, 16
evex_forms cascadelake, vpdpwssd, 4, 8, 16
evex_forms avx512vnni, vpermb
evex_forms avx512vnni, vpermi2b
evex_forms avx512vnni, vpermt2b

.set sources, 1
evex_forms avx512vnni, vpopcntb
evex_forms avx512vnni, vpopcntw
evex_forms avx512vnni, vpopcntd, 4, 8, 16
evex_forms avx512vnni, vpopcntq, 2, 4, 8

// A null level ends the table.
.quad 0

.section .note.GNU-stack, "", @progbits

# A whole guest in a boot sector. Step N checks that sector 16 + N % 64 is full of the number
# N - 64, and fills it with N. So each write is verified. It never flushes.
# Port 0xe9 gets "." for a step, "W" for wrong data, and "E" for an error of the disk.
        .code16
        .set base, 0x7c00
        .set buffer, 0x8000
start:  xor %ax, %ax
        mov %ax, %ds
        mov %ax, %es
        mov %ax, %ss
        mov $base, %sp
        cld
        sti
        xor %ebp, %ebp

step:   inc %ebp
        mov %bp, %ax
        and $63, %ax
        add $16, %ax
        mov %ax, base + sector - start
        mov $0x4200, %ax                # extended read
        call disk
        mov %ebp, %eax
        sub $64, %eax
        jnc check
        xor %eax, %eax                  # the first round finds an empty disk
check:  mov $buffer, %di
        mov $128, %cx
        repe scasl
        mov $'W', %al
        jne fail
        mov %ebp, %eax
        mov $buffer, %di
        mov $128, %cx
        rep stosl
        mov $0x4300, %ax                # extended write
        call disk
        mov $'.', %al
        out %al, $0xe9
        test $15, %bp
        jnz step
        hlt                             # leaves the processor to the test until the next tick
        jmp step

disk:   mov $base + packet - start, %si
        mov $0x80, %dl
        int $0x13
        mov $'E', %al
        jc fail
        ret

fail:   out %al, $0xe9
        cli
        hlt

packet: .word 16, 1, buffer, 0
sector: .quad 0
        .org 510
        .word 0xaa55

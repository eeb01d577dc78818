// Gives Swift's runtime the program's arguments. By itself it looks for them on the stack, which it
// locates in /proc/self/maps. Where that fails, as under QEMU with large pages, it reports none.

void _swift_stdlib_overrideUnsafeArgvArgc(char **words, int count);

// glibc passes the arguments of `main` to constructors too.
__attribute__((constructor)) static void pass_arguments(int count, char **words) {
    _swift_stdlib_overrideUnsafeArgvArgc(words, count);
}

// Stands in for user32.dll and kernel32.dll, for test-host-setup.py.
#include <stdint.h>
#include <stdio.h>

// The clock has wrapped since the last input, 12.5 s ago.
uint32_t GetTickCount(void) { return 2500; }

int GetLastInputInfo(uint32_t *info) {
    info[1] = (uint32_t)-10000;
    return info[0] == 8;
}

int GetSystemPowerStatus(uint8_t *status) {
    FILE *file = fopen("power", "r");
    if (!file) return 0;
    int count = fscanf(file, "%hhu %hhu %hhu", status, status + 1, status + 2);
    fclose(file);
    return count == 3;
}

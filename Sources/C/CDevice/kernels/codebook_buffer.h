// The layout of the buffer from which the matmuls read codebooks. NVIDIA GPUs serialize reads of
// constant memory when work-items differ in their addresses, but not those of global memory.
// Compiled as C and as OpenCL C, after CKernels/codebooks.h.

#define CODEBOOKS(EACH)                                                                  \
    EACH(iq1_codebook) EACH(iq2_xxs_codebook) EACH(iq2_xs_codebook) EACH(iq2_s_codebook) \
    EACH(iq3_xxs_codebook) EACH(iq3_s_codebook)
#define CODEBOOK_FIELD(name) uint32_t name[sizeof name / sizeof *name];
struct codebook_buffer { CODEBOOKS(CODEBOOK_FIELD) };

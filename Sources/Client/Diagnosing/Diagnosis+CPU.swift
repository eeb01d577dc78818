import Store
import Tensors

extension Diagnosis {
    /// Reports an x86 CPU without AVX2, which a virtual machine may only be hiding.
    static func cpu() -> [Finding] {
        let level = KernelLevel.detected
        guard level == .sse4 || level == .scalar else { return [] }
        let sentence =
            level == .sse4
            ? "Has no AVX2, so models run several times slower, and unquantized ones far slower."
            : "Has neither AVX2 nor SSE4.2, so it is too slow for real models."
        let remedy =
            MachineDescription.isVirtual
            ? "This virtual machine may hide it. Set its CPU type to host (Proxmox, QEMU) or "
                + "host-passthrough (libvirt), or turn off processor compatibility (Hyper-V). Then "
                + "shut it down and start it again." : ""
        return [Finding(.cpu, .hint, sentence, remedy)]
    }
}

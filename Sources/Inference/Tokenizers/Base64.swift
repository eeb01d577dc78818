import CSodium

/// Decodes base64 (RFC 4648, section 4). Returns nil if the input is invalid.
func bytes(ofBase64 text: String) -> [UInt8]? {
    var bytes = [UInt8](repeating: 0, count: text.utf8.count / 4 * 3)
    let capacity = bytes.count
    var count = 0
    // Both buffers are used only during the call. No characters are ignored.
    let status = unsafe sodium_base642bin(
        &bytes, capacity, text, text.utf8.count, nil, &count, nil, sodium_base64_VARIANT_ORIGINAL)
    return status == 0 ? Array(bytes.prefix(count)) : nil
}

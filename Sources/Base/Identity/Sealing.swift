internal import CSodium

/// A 32-byte ChaCha20-Poly1305 key that is zeroed when it is deallocated.
public final class SealingKey: Equatable, Sendable {
    let bytes: [UInt8]

    /// Creates a ChaCha20-Poly1305 key. Traps unless `bytes` has exactly 32 elements. A uniquely
    /// referenced array is not copied.
    public init(_ bytes: consuming [UInt8]) {
        precondition(Sodium.isReady && bytes.count == 32)
        // Ensure that this key is the only owner of the storage.
        bytes.reserveCapacity(32)
        self.bytes = bytes
    }

    deinit {
        // The storage is not shared and is never read again.
        unsafe bytes.withUnsafeBytes { buffer in
            unsafe sodium_memzero(
                UnsafeMutableRawPointer(mutating: buffer.baseAddress), buffer.count)
        }
    }

    public static func == (left: SealingKey, right: SealingKey) -> Bool {
        isSameSecret(left.bytes, right.bytes)
    }
}

/// Compares two secrets in constant time.
public func isSameSecret(_ one: [UInt8], _ other: [UInt8]) -> Bool {
    guard one.count == other.count else { return false }
    // Both arrays have this length.
    return unsafe sodium_memcmp(one, other, one.count) == 0
}

/// Authenticated encryption with ChaCha20-Poly1305 (RFC 8439). The nonce is Noise's: four zero
/// bytes, then a little-endian counter (Noise revision 34, section 12.3). A counter must never be
/// reused with the same key.
public enum Sealing {
    public static let tagByteCount = 16

    /// Encrypts `bytes[headerByteCount ..< headerByteCount + bodyByteCount]` in place,
    /// authenticates the header before it, and writes the tag after it. Does not allocate.
    public static func seal(
        _ bytes: inout [UInt8], headerByteCount: Int, bodyByteCount: Int, key: SealingKey,
        counter: UInt64
    ) {
        precondition(headerByteCount + bodyByteCount + tagByteCount <= bytes.count)
        defer { extendLifetime(key) }
        var nonce = nonceWords(counter)
        // The precondition covers the body and its tag, and the nonce is 12 bytes. libsodium
        // encrypts in place when both pointers are equal.
        let status = unsafe bytes.withUnsafeMutableBufferPointer { buffer in
            unsafe withUnsafeBytes(of: &nonce) { nonce in
                guard let base = buffer.baseAddress,
                    let nonce = unsafe nonce.bindMemory(to: UInt8.self).baseAddress
                else { return Int32(-1) }
                let body = unsafe base + headerByteCount
                return unsafe crypto_aead_chacha20poly1305_ietf_encrypt(
                    body, nil, body, UInt64(bodyByteCount), base, UInt64(headerByteCount), nil,
                    nonce, key.bytes)
            }
        }
        precondition(status == 0)
    }

    /// Decrypts the part of `packet` after the header into the start of `output`. Returns the
    /// number of bytes written, or nil if authentication fails. Does not allocate.
    public static func open(
        _ packet: Span<UInt8>, headerByteCount: Int, key: SealingKey, counter: UInt64,
        into output: inout [UInt8]
    ) -> Int? {
        let bodyByteCount = packet.count - headerByteCount - tagByteCount
        guard bodyByteCount >= 0, bodyByteCount <= output.count else { return nil }
        defer { extendLifetime(key) }
        var nonce = nonceWords(counter)
        // The guard bounds both the read and the write, and the nonce is 12 bytes.
        let status = unsafe packet.withUnsafeBufferPointer { buffer in
            unsafe withUnsafeBytes(of: &nonce) { nonce in
                guard let base = buffer.baseAddress,
                    let nonce = unsafe nonce.bindMemory(to: UInt8.self).baseAddress
                else { return Int32(-1) }
                return unsafe crypto_aead_chacha20poly1305_ietf_decrypt(
                    &output, nil, nil, base + headerByteCount,
                    UInt64(bodyByteCount + tagByteCount), base, UInt64(headerByteCount),
                    nonce, key.bytes)
            }
        }
        return status == 0 ? bodyByteCount : nil
    }

    /// Encrypts a short handshake payload and returns the ciphertext with its tag.
    public static func seal(
        _ plaintext: [UInt8], authenticating header: [UInt8], key: SealingKey, counter: UInt64
    ) -> [UInt8] {
        var bytes = header + plaintext + [UInt8](repeating: 0, count: tagByteCount)
        seal(
            &bytes, headerByteCount: header.count, bodyByteCount: plaintext.count, key: key,
            counter: counter)
        return Array(bytes.dropFirst(header.count))
    }

    /// Decrypts a handshake payload. Returns nil if authentication fails.
    public static func open(
        _ sealed: [UInt8], authenticating header: [UInt8], key: SealingKey, counter: UInt64
    ) -> [UInt8]? {
        guard sealed.count >= tagByteCount else { return nil }
        let packet = header + sealed
        var output = [UInt8](repeating: 0, count: sealed.count)
        guard
            let count = open(
                packet.span, headerByteCount: header.count, key: key, counter: counter,
                into: &output)
        else { return nil }
        output.removeLast(output.count - count)
        return output
    }

    private static func nonceWords(_ counter: UInt64) -> (UInt32, UInt32, UInt32) {
        let low = UInt32(truncatingIfNeeded: counter).littleEndian
        return (0, low, UInt32(truncatingIfNeeded: counter >> 32).littleEndian)
    }
}

/// Authenticated encryption with XChaCha20-Poly1305 (draft-irtf-cfrg-xchacha-03), whose 24-byte
/// nonce is long enough to be chosen at random.
public enum RandomNonceSealing {
    public static let nonceByteCount = 24

    public static func seal(
        _ plaintext: [UInt8], authenticating header: [UInt8], key: SealingKey, nonce: [UInt8]
    ) -> [UInt8] {
        precondition(nonce.count == nonceByteCount)
        var sealed = [UInt8](repeating: 0, count: plaintext.count + Sealing.tagByteCount)
        defer { extendLifetime(key) }
        // The output fits the ciphertext and the tag. The inputs are passed with their lengths.
        let status = unsafe crypto_aead_xchacha20poly1305_ietf_encrypt(
            &sealed, nil, plaintext, UInt64(plaintext.count), header, UInt64(header.count), nil,
            nonce, key.bytes)
        precondition(status == 0)
        return sealed
    }

    public static func open(
        _ sealed: [UInt8], authenticating header: [UInt8], key: SealingKey, nonce: [UInt8]
    ) -> [UInt8]? {
        guard sealed.count >= Sealing.tagByteCount, nonce.count == nonceByteCount else {
            return nil
        }
        var output = [UInt8](repeating: 0, count: sealed.count - Sealing.tagByteCount)
        defer { extendLifetime(key) }
        // The output fits the ciphertext without its tag. The inputs are passed with their lengths.
        let status = unsafe crypto_aead_xchacha20poly1305_ietf_decrypt(
            &output, nil, nil, sealed, UInt64(sealed.count), header, UInt64(header.count), nonce,
            key.bytes)
        return status == 0 ? output : nil
    }
}

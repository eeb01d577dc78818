import Gateway
import HTTP
import Primitives

extension HTTPRequest {
    /// The compression format of an API request's body, or nil if it is empty or not compressed.
    func coding() throws(GatewayError) -> ContentCoding? {
        do { return body.isEmpty ? nil : try .of(headers) } catch { throw GatewayError(error) }
    }

    /// A copy of an API request with its body decompressed. The limit on request bodies applies to
    /// the result.
    func decompressed(_ coding: ContentCoding) throws(GatewayError) -> HTTPRequest {
        var request = self
        do {
            request.body = try coding.decompress(body, byteCountMaximum: Limits.httpBodyByteCount)
        } catch {
            throw GatewayError(error)
        }
        return request
    }
}

extension GatewayError {
    fileprivate init(_ error: ContentCodingError) {
        switch error {
        case .unsupported(let name):
            let names = ContentCoding.accepted.map(\.rawValue) + ["identity"]
            let accepted = names.joined(separator: ", ")
            self.init(
                .unsupportedEncoding(accepted: accepted),
                "The Content-Encoding '\(name.prefix(80))' is not supported. Send the body "
                    + "uncompressed, or use one of: \(accepted).")
        case .invalid(let coding):
            self.init(
                .invalidRequest,
                "The request body is not valid \(coding.rawValue) data. Check that it is complete "
                    + "and matches its Content-Encoding.")
        case .tooLarge(let byteCount):
            self.init(
                .tooLarge,
                "The decompressed request body exceeds the limit of \(byteCount) bytes.")
        }
    }
}

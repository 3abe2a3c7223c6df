import HoldfastCPcre2

/// A regular expression for names of topics (KIP-848) or transactional ids (KIP-1152). It must match the whole name.
/// The syntax is that of PCRE2, which includes almost all of Kafka's RE2. The number of steps is limited, because
/// patterns come from clients and the event loop waits for each comparison.
package final class NamePattern {
    /// Maximum number of steps to compare one name with the pattern. Ordinary patterns need a few dozen.
    private static let maximumSteps: UInt32 = 2_000
    static let maximumBytes = 1_024

    private let code: OpaquePointer
    private let match: OpaquePointer
    private let limits: OpaquePointer

    package init(_ text: String) throws(NamePatternError) {
        let bytes = Array(text.utf8)
        if bytes.count > Self.maximumBytes {
            throw NamePatternError("it has \(bytes.count) bytes, at most \(Self.maximumBytes) are allowed")
        }
        let options =
            UInt32(PCRE2_ANCHORED) | UInt32(PCRE2_ENDANCHORED) | UInt32(PCRE2_UTF)
            | UInt32(PCRE2_NEVER_BACKSLASH_C) | UInt32(PCRE2_NO_AUTO_CAPTURE)
        var errorCode: Int32 = 0
        var errorOffset = 0
        guard let code = pcre2_compile_8(bytes, bytes.count, options, &errorCode, &errorOffset, nil) else {
            throw NamePatternError("\(Self.errorMessage(for: errorCode)), at byte \(errorOffset)")
        }
        guard let match = pcre2_match_data_create_8(1, nil), let limits = pcre2_match_context_create_8(nil) else {
            fatalError("NamePattern: no memory")
        }
        pcre2_set_match_limit_8(limits, Self.maximumSteps)
        pcre2_set_heap_limit_8(limits, 1_024)
        (self.code, self.match, self.limits) = (code, match, limits)
    }

    deinit {
        pcre2_match_context_free_8(limits)
        pcre2_match_data_free_8(match)
        pcre2_code_free_8(code)
    }

    /// Returns whether the pattern matches all of `name`. Throws if the maximum number of steps is not enough.
    package func matches(_ name: String) throws(NamePatternError) -> Bool {
        let bytes = Array(name.utf8)
        let result = pcre2_match_8(code, bytes, bytes.count, 0, 0, match, limits)
        if result == PCRE2_ERROR_NOMATCH { return false }
        if result < 0 { throw NamePatternError("\(Self.errorMessage(for: result)) when matched with the name \(name)") }
        return true
    }

    static func errorMessage(for errorCode: Int32) -> String {
        var buffer = [UInt8](repeating: 0, count: 256)
        let length = pcre2_get_error_message_8(errorCode, &buffer, buffer.count)
        guard length >= 0 else { return "error \(errorCode)" }
        return String(decoding: buffer.prefix(Int(length)), as: UTF8.self)
    }
}

package struct NamePatternError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

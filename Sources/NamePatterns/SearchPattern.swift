import HoldfastCPcre2

/// A regular expression that may match any part of a name, as in RabbitMQ's policies and permissions. It has the syntax
/// of PCRE2, and works on bytes. The caller limits the steps, so that one limit can cover many patterns.
package final class SearchPattern {
    private static let maximumCompiledBytes = 16 << 10

    private let code: OpaquePointer

    package init(_ text: String) throws(NamePatternError) {
        let bytes = Array(text.utf8)
        if bytes.count > NamePattern.maximumBytes {
            throw NamePatternError("it has \(bytes.count) bytes, at most \(NamePattern.maximumBytes) are allowed")
        }
        // A callout before each item counts the steps. PCRE2's own limit begins again at each position of the name.
        let options = UInt32(PCRE2_AUTO_CALLOUT) | UInt32(PCRE2_NEVER_UTF) | UInt32(PCRE2_NO_AUTO_CAPTURE)
        var (errorCode, errorOffset, size) = (Int32(0), 0, 0)
        guard let code = pcre2_compile_8(bytes, bytes.count, options, &errorCode, &errorOffset, nil) else {
            throw NamePatternError("\(NamePattern.errorMessage(for: errorCode)), at byte \(errorOffset)")
        }
        self.code = code
        pcre2_pattern_info_8(code, UInt32(PCRE2_INFO_SIZE), &size)
        if size > Self.maximumCompiledBytes { throw NamePatternError("it has too many repetitions") }
    }

    deinit { pcre2_code_free_8(code) }

    /// Memory for searches, which many patterns can share.
    package final class Searcher {
        /// Fixed cost of one search, in steps.
        private static let startSteps = 4

        private let match: OpaquePointer
        private let context: OpaquePointer

        package init() {
            guard let match = pcre2_match_data_create_8(1, nil), let context = pcre2_match_context_create_8(nil) else {
                fatalError("SearchPattern: no memory")
            }
            pcre2_set_heap_limit_8(context, 1_024)
            (self.match, self.context) = (match, context)
        }

        deinit {
            pcre2_match_context_free_8(context)
            pcre2_match_data_free_8(match)
        }

        /// Returns whether `pattern` matches a part of `name`; nil if `budget` or the memory is not enough. Subtracts
        /// the steps from `budget`. A step compares one item of the pattern.
        package func search(for pattern: SearchPattern, in name: [UInt8], budget: inout Int) -> Bool? {
            budget -= Self.startSteps
            if budget < 0 { return nil }
            let result = withUnsafeMutablePointer(to: &budget) { budget in
                pcre2_set_callout_8(
                    context,
                    { _, data in
                        guard let budget = data?.assumingMemoryBound(to: Int.self), budget.pointee > 0 else {
                            return PCRE2_ERROR_CALLOUT
                        }
                        budget.pointee -= 1
                        return 0
                    }, budget)
                return pcre2_match_8(pattern.code, name, name.count, 0, 0, match, context)
            }
            return result >= 0 ? true : result == PCRE2_ERROR_NOMATCH ? false : nil
        }
    }
}

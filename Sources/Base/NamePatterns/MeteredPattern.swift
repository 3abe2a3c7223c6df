import HoldfastCPcre2

/// A compiled regular expression whose matches count their steps. A step takes about 20 nanoseconds.
///
/// PCRE2's own limit does not bound the time: one of its steps can read the whole subject, and the count begins again
/// at each position. Here a callout before each item of the pattern charges the item, and the bytes that it reads.
final class MeteredPattern {
    static let maximumBytes = 1_024
    private static let maximumCompiledBytes = 16 << 10

    let code: OpaquePointer
    private let text: [UInt8]
    private var hasBackReferences = false
    /// Cost of the simplest item. It grows with the capture groups, because backtracking copies them.
    private var itemSteps = 1

    /// State of one match.
    private struct Meter {
        let text: UnsafeBufferPointer<UInt8>
        let hasBackReferences: Bool
        let itemSteps: Int
        var budget: Int
        /// Position in the subject at the last callout.
        var position = 0
        /// Cost of four bytes for the last item. A long character class is slow for each byte.
        var weight = 1

        mutating func charge(_ block: UnsafeMutablePointer<pcre2_callout_block_8>) {
            let start = min(block.pointee.pattern_position, text.count)
            let now = block.pointee.current_position
            let item = text[start..<min(start + block.pointee.next_item_length, text.count)]
            budget -= max(now - position, 0) * weight / 4
            weight = 1 + item.count / 16
            position = now
            budget -= itemSteps * weight
            // A counted repetition or a back reference can read far and then fail, which no later callout shows.
            let isCounted = item.count > 2 && item.first != UInt8(ascii: ")") && item.contains(UInt8(ascii: "{"))
            if hasBackReferences || isCounted {
                budget -= (block.pointee.subject_length - now) * weight / 4
            }
        }
    }

    init(_ text: [UInt8], options: UInt32) throws(NamePatternError) {
        if text.count > Self.maximumBytes {
            throw NamePatternError("it is \(text.count) bytes, at most \(Self.maximumBytes) are allowed")
        }
        var errorCode = Int32(0)
        var errorOffset = 0
        let options = options | UInt32(PCRE2_AUTO_CALLOUT)
        guard let code = pcre2_compile_8(text, text.count, options, &errorCode, &errorOffset, nil) else {
            throw NamePatternError("\(Self.errorMessage(for: errorCode)), at byte \(errorOffset)")
        }
        self.code = code
        self.text = text
        var size = 0
        var references = UInt32(0)
        var groups = UInt32(0)
        pcre2_pattern_info_8(code, UInt32(PCRE2_INFO_SIZE), &size)
        pcre2_pattern_info_8(code, UInt32(PCRE2_INFO_BACKREFMAX), &references)
        pcre2_pattern_info_8(code, UInt32(PCRE2_INFO_CAPTURECOUNT), &groups)
        hasBackReferences = references > 0
        itemSteps = 1 + Int(groups) / 16
        if size > Self.maximumCompiledBytes { throw NamePatternError("it has too many repetitions") }
    }

    deinit { pcre2_code_free_8(code) }

    /// Returns the result of `pcre2_match`, and subtracts the steps from `budget`.
    func match(_ subject: [UInt8], in memory: MatchMemory, budget: inout Int) -> Int32 {
        text.withUnsafeBufferPointer { text in
            var meter = Meter(text: text, hasBackReferences: hasBackReferences, itemSteps: itemSteps, budget: budget)
            defer { budget = meter.budget }
            return withUnsafeMutablePointer(to: &meter) { meter in
                pcre2_set_callout_8(
                    memory.context,
                    { block, data in
                        guard let block, let meter = data?.assumingMemoryBound(to: Meter.self) else {
                            return PCRE2_ERROR_CALLOUT
                        }
                        meter.pointee.charge(block)
                        return meter.pointee.budget < 0 ? PCRE2_ERROR_MATCHLIMIT : 0
                    }, meter)
                return pcre2_match_8(code, subject, subject.count, 0, 0, memory.data, memory.context)
            }
        }
    }

    static func errorMessage(for errorCode: Int32) -> String {
        var buffer = [UInt8](repeating: 0, count: 256)
        let length = pcre2_get_error_message_8(errorCode, &buffer, buffer.count)
        guard length >= 0 else { return "error \(errorCode)" }
        return String(decoding: buffer.prefix(Int(length)), as: UTF8.self)
    }
}

/// Memory for matches, which many patterns can share.
final class MatchMemory {
    let data: OpaquePointer
    let context: OpaquePointer

    /// With a `pattern`, the memory has room for the bounds of its capture groups.
    init(capturing pattern: MeteredPattern? = nil) {
        let data =
            if let pattern {
                pcre2_match_data_create_from_pattern_8(pattern.code, nil)
            } else {
                pcre2_match_data_create_8(1, nil)
            }
        guard let data, let context = pcre2_match_context_create_8(nil) else { fatalError("MatchMemory: no memory") }
        pcre2_set_heap_limit_8(context, 1_024)
        self.data = data
        self.context = context
    }

    deinit {
        pcre2_match_context_free_8(context)
        pcre2_match_data_free_8(data)
    }
}

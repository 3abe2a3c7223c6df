import HoldfastBytes
import HoldfastRecords

/// Conditions of a binding of a headers exchange, parsed from its arguments. Arguments that begin with "x-" count only
/// if `x-match` is "all-with-x" or "any-with-x". An argument without a value requires only that the header is present.
struct HeadersRule {
    static let matchArgument: ByteString = "x-match"

    let needsAll: Bool
    let conditions: [FieldTable.Field]

    init(_ arguments: FieldTable) {
        let mode = arguments[Self.matchArgument]?.text ?? "all"
        let countsExtensions = mode.count > 3
        needsAll = mode.hasPrefix("all")
        conditions = arguments.fields.filter {
            $0.name != Self.matchArgument && (countsExtensions || !$0.name.hasPrefix("x-"))
        }
    }

    func matches(_ headers: MessageHeaders) -> Bool {
        for field in conditions {
            let value = headers.valueOfName[field.name]
            let isMet = value.map { field.value == .void || $0.meets(field.value) } ?? false
            if isMet != needsAll { return isMet }
        }
        return needsAll
    }

    /// Hash of a condition (FNV-1a). Equivalent values have the same hash. Different values may collide.
    static func hash(_ name: ByteString, _ value: FieldValue) -> UInt64 {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        func add(_ word: UInt64) { hash = (hash ^ word) &* 0x100_0000_01b3 }
        for byte in name { add(UInt64(byte)) }
        switch value {
        case .void: add(256)
        case .bool(let flag): add(flag ? 257 : 258)
        case .text(let text), .bytes(let text): for byte in text[..<min(text.count, 256)] { add(UInt64(byte) + 512) }
        default: add(UInt64(bitPattern: value.integer ?? -1))
        }
        return hash
    }
}

extension FieldValue {
    /// A timestamp as an integer of milliseconds, which RabbitMQ compares with bindings; nil for other values.
    fileprivate var timestampMilliseconds: FieldValue? {
        guard case .timestamp(let seconds) = self else { return nil }
        return .int64(Int64(clamping: seconds).converted(from: .seconds, to: .milliseconds))
    }

    fileprivate func meets(_ condition: FieldValue) -> Bool {
        isEquivalent(to: condition) || timestampMilliseconds?.isEquivalent(to: condition) == true
    }
}

/// The headers of one message, hashed once for all headers exchanges that route the message.
struct MessageHeaders {
    /// Value of each header. If a name is repeated, its last value counts, as in RabbitMQ.
    private(set) var valueOfName: [ByteString: FieldValue] = [:]
    /// Hashes of all conditions that the message meets, sorted.
    private(set) var hashes: [UInt64] = []

    init(_ table: FieldTable?) {
        for field in (table?.fields ?? []).reversed() where valueOfName[field.name] == nil {
            valueOfName[field.name] = field.value
            hashes.append(HeadersRule.hash(field.name, .void))
            hashes.append(HeadersRule.hash(field.name, field.value))
            if let time = field.value.timestampMilliseconds { hashes.append(HeadersRule.hash(field.name, time)) }
        }
        hashes.sort()
    }

    /// Returns the lowest of `hashes` that is at least `hash`.
    func firstHash(from hash: UInt64) -> UInt64? { hashes[hashes.lowerBound { $0 < hash }...].first }

    /// Returns the lowest anchor that the message meets among those after all that begin with `prefix`. The message
    /// must have all hashes of `prefix` but the last.
    func firstAnchor(after prefix: ArraySlice<UInt64>) -> BindingIndex.Anchor? {
        var rest = prefix
        while let last = rest.popLast() {
            if last < .max, let next = firstHash(from: last + 1) { return Array(rest) + [next] }
        }
        return nil
    }
}

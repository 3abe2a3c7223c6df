import HoldfastBytes

/// The typed fields of one kind of request or response. One list of the fields serves both reading and writing.
package protocol RemotingHeader: Equatable, Sendable {
    /// Makes a header in which each field has its default.
    init()
    /// Passes each field to `mapper`.
    mutating func map(_ mapper: inout FieldMapper)
}

extension RemotingHeader {
    /// Reads the header. Throws an error that names the first field that is missing or invalid.
    package init(_ fields: HeaderFields) throws(RocketMQError) {
        self.init()
        var mapper = FieldMapper(source: fields)
        map(&mapper)
        if let error = mapper.error { throw error }
    }

    /// Makes a header with the fields that `fill` sets.
    package static func with(_ fill: (inout Self) -> Void) -> Self {
        var header = Self()
        fill(&header)
        return header
    }

    package var fields: HeaderFields {
        var header = self
        var mapper = FieldMapper(source: nil)
        header.map(&mapper)
        return HeaderFields(bytes: mapper.writer.finish())
    }
}

/// Copies values from header fields to the properties of a `RemotingHeader`, or in the other direction.
package struct FieldMapper {
    private let isReading: Bool
    /// The fields that are read.
    private let source: ByteSlice
    /// Address of the bytes of `source`.
    private let base: UnsafeRawPointer
    /// Position in `source` of the first field with each hash of a name; its end if there is none. Lookups begin there.
    private var starts: InlineArray<32, Int32>
    var writer: ByteWriter
    /// The first error of reading.
    private(set) var error: RocketMQError?

    /// Makes a mapper that reads `source`, or that writes fields if `source` is nil.
    @inline(__always) init(source: HeaderFields?) {
        isReading = source != nil
        self.source = source?.bytes ?? .empty
        writer = ByteWriter(capacity: isReading ? 0 : 192)
        base = UnsafeRawPointer(self.source.storage.base) + self.source.lower
        let bytes = UnsafeRawBufferPointer(start: base, count: self.source.count)
        starts = InlineArray(repeating: Int32(bytes.count))
        var position = 0
        while position < bytes.count {
            let (name, value) = HeaderFields.field(at: position, in: bytes)
            let hash = Self.hash(bytes.part(name))
            starts[hash] = min(starts[hash], Int32(truncatingIfNeeded: position))
            position = value.upperBound
        }
    }

    @inline(__always) private static func hash(_ name: UnsafeRawBufferPointer) -> Int {
        name.count == 0 ? 0 : (Int(name[name.count &- 1]) &+ name.count) & 31
    }

    package mutating func required<Value: FieldValue>(_ name: StaticString, _ value: inout Value) {
        guard isReading else { return writer.field(name, value) }
        if let found: Value = read(name) { value = found } else if error == nil { error = .missing(field: name) }
    }

    /// Maps a field that may be missing. Then `value` keeps its default.
    package mutating func optional<Value: FieldValue>(_ name: StaticString, _ value: inout Value) {
        guard isReading else { return writer.field(name, value) }
        if let found: Value = read(name) { value = found }
    }

    /// Maps a field that is missing if `value` is nil.
    package mutating func optional<Value: FieldValue>(_ name: StaticString, _ value: inout Value?) {
        if isReading { value = read(name) } else if let value { writer.field(name, value) }
    }

    @inline(__always) private mutating func read<Value: FieldValue>(_ name: StaticString) -> Value? {
        let start = starts[Self.hash(UnsafeRawBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount))]
        let bytes = UnsafeRawBufferPointer(start: base, count: source.count)
        guard let range = HeaderFields.value(of: name, in: bytes, from: Int(start)) else { return nil }
        if let value = Value.parse(bytes.part(range), slice: { source.slice(range.lowerBound, range.count) }) {
            return value
        }
        refuse(range, of: name)
        return nil
    }

    /// Notes that a field has no value of its type. Some clients send an empty text where they have no value.
    @inline(never) private mutating func refuse(_ range: Range<Int>, of name: StaticString) {
        if error == nil, !range.isEmpty { error = .invalid(field: name, source.slice(range.lowerBound, range.count)) }
    }
}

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
        var (header, mapper) = (self, FieldMapper(source: nil))
        header.map(&mapper)
        return HeaderFields(bytes: mapper.writer.finish())
    }
}

/// Copies values from header fields to the properties of a `RemotingHeader`, or in the other direction.
package struct FieldMapper {
    /// The fields that are read; nil while fields are written.
    private let source: HeaderFields?
    var writer: ByteWriter
    /// The first error of reading.
    private(set) var error: RocketMQError?

    init(source: HeaderFields?) {
        self.source = source
        writer = ByteWriter(capacity: source == nil ? 192 : 0)
    }

    package mutating func required(_ name: StaticString, _ value: inout some FieldValue) {
        guard let source else { return writer.field(name, value) }
        do { value = try source.required(name) } catch { self.error = self.error ?? error }
    }

    /// Maps a field that may be missing. Then `value` keeps its default.
    package mutating func optional<Value: FieldValue>(_ name: StaticString, _ value: inout Value) {
        var found: Value? = source == nil ? value : nil
        optional(name, &found)
        if let found { value = found }
    }

    /// Maps a field that is missing if `value` is nil.
    package mutating func optional<Value: FieldValue>(_ name: StaticString, _ value: inout Value?) {
        guard let source else {
            if let value { writer.field(name, value) }
            return
        }
        do { value = try source.optional(name, as: Value.self) } catch { self.error = self.error ?? error }
    }
}

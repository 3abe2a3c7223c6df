import HoldfastBytes

/// A structure of the protocol: a body, or a part of one.
package protocol KafkaStructure: KafkaElement, KafkaNullable, Equatable, Sendable {
    /// Sets every field to its default value. A field keeps this value in versions that do not have it.
    init()

    /// Passes every field to `coder`, in the order of the protocol, and with the versions that have the field.
    mutating func fields(_ coder: inout some KafkaCoder)
    /// Approximate size on the wire, in bytes. It is a requirement, so that the compiler specialises `fields` for it.
    func encodedSize(version: Int16, isFlexible: Bool) -> Int
}

extension KafkaStructure {
    /// Makes a structure with the fields that `fill` sets. The other fields have their default values.
    package static func with(_ fill: (inout Self) -> Void) -> Self {
        var structure = Self()
        fill(&structure)
        return structure
    }

    package func encodedSize(version: Int16, isFlexible: Bool) -> Int {
        KafkaLeastSize.of(content: self, version: version, isFlexible: isFlexible)
    }

    package mutating func code(with coder: inout some KafkaCoder) {
        fields(&coder)
        coder.endStructure()
    }

    package static func code(_ value: inout Self?, with coder: inout some KafkaCoder) {
        var isPresent = value != nil
        coder.presence(&isPresent)
        guard isPresent else {
            value = nil
            return
        }
        var structure = value ?? Self()
        structure.code(with: &coder)
        value = structure
    }
}

/// The body of a request or a response.
package protocol KafkaBody: KafkaStructure {
    static var apiKey: ApiKey { get }

    // Decodes a body. This is a protocol requirement, and not only an extension method, so that the compiler
    // specialises `fields` for each body type.
    mutating func read(from reader: inout ByteReader, version: Int16, limits: ListLimits?) throws(DecodeError) -> Bool
    func encode(into writer: inout ByteWriter, version: Int16)
}

extension KafkaBody {
    package init(from reader: inout ByteReader, version: Int16) throws(DecodeError) {
        self.init()
        _ = try read(from: &reader, version: version, limits: nil)
    }

    /// Returns false if a list exceeds `limits`. The body then has only the fields and elements up to that limit.
    package mutating func read(
        from reader: inout ByteReader, version: Int16, limits: ListLimits?
    ) throws(DecodeError) -> Bool {
        let isFlexible = SupportedApis[Self.apiKey].isFlexible(version)
        var decoder = KafkaDecoder(reader, version: version, isFlexible: isFlexible, limits: limits)
        code(with: &decoder)
        reader.remainingElements = decoder.reader.remainingElements
        if decoder.isTruncated { return false }
        reader.position = try decoder.finish()
        return true
    }

    package func encode(into writer: inout ByteWriter, version: Int16) {
        var encoder = KafkaEncoder(version: version, isFlexible: SupportedApis[Self.apiKey].isFlexible(version))
        swap(&encoder.writer, &writer)
        var body = self
        body.code(with: &encoder)
        swap(&encoder.writer, &writer)
    }
}

package protocol KafkaRequestBody: KafkaBody {
    /// Highest version that can express this request. A client must not send the request in a higher version.
    var newestVersion: Int16 { get }
}

extension KafkaRequestBody {
    package var newestVersion: Int16 { SupportedApis[Self.apiKey].maximum }
}

package protocol KafkaResponseBody: KafkaBody {}

extension Array {
    /// Only element of the array. Old versions of some messages have a single value where later ones have an array.
    var only: Element {
        get {
            guard count == 1 else { fatalError("a version that has one element, not \(self)") }
            return self[0]
        }
        set { self = [newValue] }
    }
}

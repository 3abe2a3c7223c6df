import HoldfastBytes

/// Reads the fields of a message. After an error it reads nothing more, and the remaining fields keep their values.
/// `finish` throws the first error.
package struct KafkaDecoder: KafkaCoder {
    package var version: Int16
    package var isFlexible: Bool
    private(set) var reader: ByteReader
    private var failure: DecodeError?
    /// Room that is left in the lists; nil if only the size of the message limits them.
    private var limits: ListLimits?
    /// Whether a list has exceeded its limit. The message then ends with the last element that had room.
    private(set) var isTruncated = false
    /// Number of lists around the current field.
    private var depth = 0

    /// Maximum number of elements for which an array reserves memory in advance: the count in the message may be false.
    private static let reservedElements = 1024

    init(_ reader: ByteReader, version: Int16, isFlexible: Bool, limits: ListLimits? = nil) {
        self.reader = reader
        self.limits = limits
        self.version = version
        self.isFlexible = isFlexible
    }

    /// Position after the last field. Throws the first error, if there was one.
    func finish() throws(DecodeError) -> Int {
        if let failure { throw failure }
        return reader.position
    }

    /// Whether the structure has no tagged fields, like most structures: the next byte, their count, is 0.
    private var isUntagged: Bool { reader.remaining > 0 && reader.slice[reader.position] == 0 }

    @inline(never) private mutating func fail(_ error: DecodeError) {
        if failure == nil { failure = error }
        reader.position = reader.slice.count
    }

    @inline(never) package mutating func integer<Value: FixedWidthInteger>(_ value: inout Value) {
        do throws(DecodeError) {
            // Avoid `reader.integer`, which is slow: the compiler does not specialise generic code of other modules.
            value =
                switch MemoryLayout<Value>.size {
                case 1: Value(truncatingIfNeeded: try reader.uint8())
                case 2: Value(truncatingIfNeeded: try reader.uint16())
                case 4: Value(truncatingIfNeeded: try reader.uint32())
                default: Value(truncatingIfNeeded: try reader.uint64())
                }
        } catch { fail(error) }
    }

    @inline(never) package mutating func string(_ value: inout ByteString?, nullable: Bool) {
        do { value = try reader.kafkaString(flexible: isFlexible, nullable: nullable) } catch { fail(error) }
    }

    @inline(never) package mutating func limit(_ name: ByteString?, to kind: NameKind) {
        guard let name, name.count > kind.maximumBytes else { return }
        fail(.badValue("the length of the \(kind.rawValue)", Int64(name.count)))
    }

    @inline(never) package mutating func name(_ name: inout ByteSlice) {
        do { name = try reader.kafkaName(flexible: isFlexible) ?? .empty } catch { fail(error) }
    }

    @inline(never) package mutating func bytes(_ value: inout ByteSlice?, nullable: Bool) {
        do { value = try reader.kafkaBytes(flexible: isFlexible, nullable: nullable) } catch { fail(error) }
    }

    package mutating func array<Element: KafkaElement>(_ elements: inout [Element]?, nullable: Bool) {
        guard let count = count(of: Element.self, nullable: nullable) else {
            elements = nil
            return
        }
        var decoded: [Element] = []
        read(count, into: &decoded)
        elements = decoded
    }

    /// Reads the number of elements of an array; nil if the array is null, or after an error.
    private mutating func count<Element: KafkaElement>(of type: Element.Type, nullable: Bool) -> Int? {
        let size = KafkaLeastSize.of(type, version: version, isFlexible: isFlexible)
        do { return try reader.kafkaCount(flexible: isFlexible, nullable: nullable, minimumSize: size) } catch {
            fail(error)
            return nil
        }
    }

    /// Counts the elements of a list before they are read. Returns the number of those that have room.
    private mutating func admit<Element>(_ count: Int, of type: Element.Type) -> Int {
        let admitted = limits?.take(count, of: type, depth: depth) ?? count
        if admitted < count { isTruncated = true }
        return admitted
    }

    @inline(never) private mutating func truncate(listOf count: Int) {
        fail(.badValue("the number of items in one request", Int64(count)))
    }

    private mutating func read<Element: KafkaElement>(_ count: Int, into elements: inout [Element]) {
        let admitted = admit(count, of: Element.self)
        if elements.isEmpty { elements.reserveCapacity(min(admitted, Self.reservedElements)) }
        depth += 1
        defer { depth -= 1 }
        for _ in 0..<admitted {
            var element = Element()
            element.code(with: &self)
            elements.append(element)
            if failure != nil { return }
        }
        if admitted < count { truncate(listOf: count) }
    }

    package mutating func topics<Partition: KafkaStructure>(
        _ topics: inout [KafkaTopicRange], _ partitions: inout [Partition], byID: Bool
    ) {
        // The smallest topic has an empty name and no partitions. Its size is a constant here, because `count(of:)`
        // would compute it again for each request.
        let topicCount: Int
        do {
            topicCount = try reader.kafkaCount(flexible: isFlexible, minimumSize: isFlexible ? 3 : 6)
        } catch { return fail(error) }
        let admitted = admit(topicCount, of: KafkaTopicRange.self)
        depth += 1
        defer { depth -= 1 }
        topics.reserveCapacity(min(topicCount, 64))
        for _ in 0..<admitted {
            var topic = KafkaTopicRange(name: .empty, partitions: 0..<0)
            if byID {
                var id = KafkaUUID.zero
                id.code(with: &self)
                topic.id = id
            } else {
                name(&topic.name)
            }
            let first = partitions.count
            guard let count = count(of: Partition.self, nullable: false) else { return }
            read(count, into: &partitions)
            endStructure()
            topic.partitions = first..<partitions.count
            topics.append(topic)
        }
        if admitted < topicCount { truncate(listOf: topicCount) }
    }

    package mutating func records(_ records: inout FetchResponse.Records) {
        var slice: ByteSlice?
        bytes(&slice, nullable: true)
        records = slice.map { .inline($0) } ?? .null
    }

    package mutating func presence(_ isPresent: inout Bool) {
        var mark: Int8 = -1
        integer(&mark)
        isPresent = mark >= 0
    }

    package mutating func tagged(_ tag: UInt64, _ value: inout some KafkaField, isSet: Bool) -> Bool {
        guard isFlexible && !isUntagged && failure == nil else { return false }
        let start = reader.position
        do throws(DecodeError) {
            for _ in 0..<(try reader.kafkaTagCount()) {
                let head = try reader.kafkaTagHead()
                let end = reader.position + head.size
                if head.tag == tag {
                    value.code(with: &self)
                    if reader.position != end {
                        throw .badLength(position: reader.position, length: Int64(head.size))
                    }
                    // Go back: the next call of `tagged` or `endStructure` begins at the first tagged field again.
                    reader.position = start
                    return true
                }
                reader.position = end
            }
            reader.position = start
        } catch { fail(error) }
        return false
    }

    @inline(never) package mutating func endStructure() {
        guard isFlexible else { return }
        if isUntagged {
            reader.position += 1
            return
        }
        do { try reader.skipKafkaTags() } catch { fail(error) }
    }
}

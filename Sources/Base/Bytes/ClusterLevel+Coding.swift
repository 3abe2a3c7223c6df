/// First byte of a message between nodes that names its level. No message of level 1 begins with it.
private let levelMark: UInt8 = 0xff

extension ByteWriter {
    package init(capacity: Int = 256, level: ClusterLevel) {
        self.init(capacity: capacity)
        self.level = level
    }

    /// Whether the format that is being written has the fields that `since` has added.
    package func has(_ since: ClusterLevel) -> Bool {
        guard let level else { fatalError("ByteWriter: a field of level \(since) is written without a level") }
        return level >= since
    }

    /// Begins a message between nodes. The message names its level, because the receiver may not have applied the
    /// entry that raised it.
    package mutating func beginMessage(at level: ClusterLevel) {
        self.level = max(level, .first)
        guard has(.second) else { return }
        uint8(levelMark)
        uint16(level.rawValue)
    }
}

extension ByteReader {
    package init(_ slice: ByteSlice, level: ClusterLevel) {
        self.init(slice)
        self.level = level
    }

    /// Creates a reader for bytes that begin as `ByteWriter.beginMessage` writes them.
    package init(message: ByteSlice) throws(DecodeError) {
        self.init(message, level: .first)
        guard !message.isEmpty, message[0] == levelMark else { return }
        try skip(1)
        level = try knownLevel()
    }

    /// Whether the format that is being read has the fields that `since` has added.
    package func has(_ since: ClusterLevel) -> Bool {
        guard let level else { fatalError("ByteReader: a field of level \(since) is read without a level") }
        return level >= since
    }

    /// Reads a level (u16). Throws unless this build serves clients at that level.
    package mutating func knownLevel() throws(DecodeError) -> ClusterLevel {
        let raw = try uint16()
        let level = ClusterLevel(rawValue: raw)
        guard ClusterLevel.supported.supports(level), level.rules.servesClients else {
            throw .badValue("cluster level, for this program,", Int64(raw))
        }
        return level
    }
}

extension ByteSlice {
    /// A message between nodes without the bytes that name its level.
    package var withoutLevel: ByteSlice { count > 3 && self[0] == levelMark ? dropFirst(3) : self }
}

import HoldfastBytes

/// Layout of a command: kind (u8), number of its level (u8), fields (`BinaryCodable`). Each command has its own kind.
///
/// The *author* of a command is the principal who owns what it makes. An author that is not anonymous comes before the
/// command, with a kind and a level of its own. A command with batches has no author.
extension Command {
    enum Kind: UInt8 {
        case author = 254
    }

    /// Encodes the command, without the batches that may follow it in the log entry. A command with batches keeps
    /// the level of its `ProduceTable`.
    package func encode(by author: Principal = .anonymous, at level: ClusterLevel) -> ByteSlice {
        var writer = ByteWriter(capacity: 128, level: level)
        if author != .anonymous { writer.command(Kind.author, author) }
        switch self {
        case .records(let command): command.encode(into: &writer)
        case .topics(let command): command.encode(into: &writer)
        case .producers(let command): command.encode(into: &writer)
        case .transactions(let command): command.encode(into: &writer)
        case .offsets(let command): command.encode(into: &writer)
        case .groups(let command): command.encode(into: &writer)
        case .access(let command): command.encode(into: &writer)
        case .accounts(let command): command.encode(into: &writer)
        case .imports(let command): command.encode(into: &writer)
        case .rateQuotas(let command): command.encode(into: &writer)
        case .configuration(let command): command.encode(into: &writer)
        case .clock(let command): command.encode(into: &writer)
        case .queues(let command): command.encode(into: &writer)
        case .virtualHosts(let command): command.encode(into: &writer)
        case .subscriptions(let command): command.encode(into: &writer)
        case .routing(let command): command.encode(into: &writer)
        case .backups(let command): command.encode(into: &writer)
        }
        return writer.finish()
    }

    /// Decodes the command in the payload of a log entry. Batches that follow the command are not read, so the caller
    /// may pass only the part of the payload before the first batch.
    package static func decode(_ payload: ByteSlice) throws(DecodeError) -> Command {
        try decodeWithAuthor(payload).command
    }

    /// Like `decode`, for an entry that may be older than a migration. Such an entry has the number of level 1, too,
    /// and lacks some of its fields.
    package static func decode(stored payload: ByteSlice) throws(DecodeError) -> Command {
        try decode(stored: payload, expectsMigrated: false).command
    }

    /// Tries the expected layout first. The expectation is wrong only if a damaged log has lost a change of level.
    static func decode(stored payload: ByteSlice, expectsMigrated: Bool) throws(DecodeError)
        -> (command: Command, author: Principal)
    {
        do {
            return try decodeWithAuthor(payload, isMigrated: expectsMigrated)
        } catch let refusal {
            do { return try decodeWithAuthor(payload, isMigrated: !expectsMigrated) } catch { throw refusal }
        }
    }

    static func decodeWithAuthor(_ payload: ByteSlice, isMigrated: Bool = false) throws(DecodeError)
        -> (command: Command, author: Principal)
    {
        let written = try level(of: payload)
        let level = isMigrated && written == .first ? .migrated : written
        let kind = payload[0]
        switch ProduceTable.Kind(rawValue: kind) {
        case .produce: return (.records(.produce(try ProduceTable(payload: payload, at: level))), .anonymous)
        case .replacement: return (.records(.replace(try Replacement(payload: payload, at: level))), .anonymous)
        case .transactionEnd: return (.transactions(.end(try TransactionEnd(payload: payload, at: level))), .anonymous)
        case .queueUpdate: return (.queues(.update(try QueueUpdate(payload: payload, at: level))), .anonymous)
        case nil: break
        }
        var reader = ByteReader(payload, level: level)
        try reader.skip(2)
        guard kind == Kind.author.rawValue else { return (try decode(kind, from: &reader), .anonymous) }
        let author = try Principal(from: &reader)
        let inner = try reader.uint8()
        let number = try reader.uint8()
        guard number == written.number else { throw .badValue("command version", Int64(number)) }
        return (try decode(inner, from: &reader), author)
    }

    /// Level at which the command in `payload` was written.
    package static func level(of payload: ByteSlice) throws(DecodeError) -> ClusterLevel {
        var reader = ByteReader(payload)
        try reader.skip(1)
        let number = try reader.uint8()
        guard number > 0, number <= ClusterLevel.highest.number else {
            throw .badValue("command version", Int64(number))
        }
        return ClusterLevel.all[Int(number)]
    }

    private static func decode(_ kind: UInt8, from reader: inout ByteReader) throws(DecodeError) -> Command {
        let command: Command
        if let kind = RecordCommand.Kind(rawValue: kind) {
            command = .records(try RecordCommand(kind, from: &reader))
        } else if let kind = TopicCommand.Kind(rawValue: kind) {
            command = .topics(try TopicCommand(kind, from: &reader))
        } else if let kind = ProducerCommand.Kind(rawValue: kind) {
            command = .producers(try ProducerCommand(kind, from: &reader))
        } else if let kind = TransactionCommand.Kind(rawValue: kind) {
            command = .transactions(try TransactionCommand(kind, from: &reader))
        } else if let kind = OffsetCommand.Kind(rawValue: kind) {
            command = .offsets(try OffsetCommand(kind, from: &reader))
        } else if let kind = GroupCommand.Kind(rawValue: kind) {
            command = .groups(try GroupCommand(kind, from: &reader))
        } else if let kind = AccessCommand.Kind(rawValue: kind) {
            command = .access(try AccessCommand(kind, from: &reader))
        } else if let kind = AccountCommand.Kind(rawValue: kind) {
            command = .accounts(try AccountCommand(kind, from: &reader))
        } else if let kind = ImportCommand.Kind(rawValue: kind) {
            command = .imports(try ImportCommand(kind, from: &reader))
        } else if let kind = RateQuotaCommand.Kind(rawValue: kind) {
            command = .rateQuotas(try RateQuotaCommand(kind, from: &reader))
        } else if let kind = ConfigCommand.Kind(rawValue: kind) {
            command = .configuration(try ConfigCommand(kind, from: &reader))
        } else if let kind = ClockCommand.Kind(rawValue: kind) {
            command = .clock(try ClockCommand(kind, from: &reader))
        } else if let kind = QueueCommand.Kind(rawValue: kind) {
            command = .queues(try QueueCommand(kind, from: &reader))
        } else if let kind = RoutingCommand.Kind(rawValue: kind) {
            command = .routing(try RoutingCommand(kind, from: &reader))
        } else if let kind = VirtualHostCommand.Kind(rawValue: kind) {
            command = .virtualHosts(try VirtualHostCommand(kind, from: &reader))
        } else if let kind = SubscriptionCommand.Kind(rawValue: kind) {
            command = .subscriptions(try SubscriptionCommand(kind, from: &reader))
        } else if let kind = BackupCommand.Kind(rawValue: kind) {
            command = .backups(try BackupCommand(kind, from: &reader))
        } else {
            throw .badValue("command kind", Int64(kind))
        }
        try reader.requireEnd()
        return command
    }
}

extension ByteWriter {
    mutating func command<each Field: BinaryCodable>(_ kind: some RawRepresentable<UInt8>, _ field: repeat each Field) {
        guard let level else { fatalError("a command is written without a level") }
        write(kind.rawValue, max(level, .first).number, repeat each field)
    }
}

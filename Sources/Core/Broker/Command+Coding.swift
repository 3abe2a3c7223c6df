import HoldfastBytes

/// Layout of a command: kind (u8), version (u8), fields (`BinaryCodable`). Each command has its own kind.
///
/// The *author* of a command is the principal who owns what it makes. An author that is not anonymous comes before the
/// command, with a kind and a version of its own. A command with batches has no author.
extension Command {
    /// Version of the layout. All kinds of commands have this version.
    static let version: UInt8 = 1

    enum Kind: UInt8 {
        case author = 254
        case testMark = 255
    }

    /// Encodes the command, without the batches that may follow it in the log entry.
    package func encode(by author: Principal = .anonymous) -> ByteSlice {
        var writer = ByteWriter(capacity: 128)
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
        case .testMark: writer.command(Kind.testMark)
        }
        return writer.finish()
    }

    /// Decodes the command in the payload of a log entry. Batches that follow the command are not read, so the caller
    /// may pass only the part of the payload before the first batch.
    package static func decode(_ payload: ByteSlice) throws(DecodeError) -> Command {
        try decodeWithAuthor(payload).command
    }

    static func decodeWithAuthor(_ payload: ByteSlice) throws(DecodeError) -> (command: Command, author: Principal) {
        var reader = ByteReader(payload)
        let kind = try readKind(&reader)
        switch ProduceTable.Kind(rawValue: kind) {
        case .produce: return (.records(.produce(try ProduceTable(payload: payload))), .anonymous)
        case .replacement: return (.records(.replace(try Replacement(payload: payload))), .anonymous)
        case .transactionEnd: return (.transactions(.end(try TransactionEnd(payload: payload))), .anonymous)
        case .queueUpdate: return (.queues(.update(try QueueUpdate(payload: payload))), .anonymous)
        case nil: break
        }
        guard kind == Kind.author.rawValue else { return (try decode(kind, from: &reader), .anonymous) }
        let author = try Principal(from: &reader)
        let inner = try readKind(&reader)
        return (try decode(inner, from: &reader), author)
    }

    private static func readKind(_ reader: inout ByteReader) throws(DecodeError) -> UInt8 {
        let kind = try reader.uint8()
        let version = try reader.uint8()
        if version != Self.version { throw .badValue("command version", Int64(version)) }
        return kind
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
        } else if Kind(rawValue: kind) == .testMark {
            command = .testMark
        } else {
            throw .badValue("command kind", Int64(kind))
        }
        try reader.requireEnd()
        return command
    }
}

extension ByteWriter {
    mutating func command<each Field: BinaryCodable>(_ kind: some RawRepresentable<UInt8>, _ field: repeat each Field) {
        write(kind.rawValue, Command.version, repeat each field)
    }
}

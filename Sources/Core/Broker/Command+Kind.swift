import HoldfastBytes

/// The kind of an encoded command, for reports about an entry that cannot be applied.
extension Command {
    /// Kind of the command in `payload`; 0 if the payload is too short. Decodes nothing, and allocates nothing.
    package static func kind(of payload: ByteSlice) -> UInt8 {
        if payload.isEmpty { return 0 }
        guard payload.uint8(at: 0) == Kind.author.rawValue else { return payload.uint8(at: 0) }
        // An author has a kind, a version, the principal's kind, and a name with its length (u32).
        guard payload.count >= 7 else { return 0 }
        let position = 7 + Int(payload.uint32(at: 3))
        return position < payload.count ? payload.uint8(at: position) : 0
    }

    /// Name of a kind, such as "topics.create"; its number if no command has this kind.
    package static func name(ofKind kind: UInt8) -> String {
        func name<Part: RawRepresentable<UInt8>>(_ part: String, _: Part.Type) -> String? {
            Part(rawValue: kind).map { "\(part).\($0)" }
        }
        let names: [String?] = [
            name("records", ProduceTable.Kind.self), name("records", RecordCommand.Kind.self),
            name("topics", TopicCommand.Kind.self), name("producers", ProducerCommand.Kind.self),
            name("transactions", TransactionCommand.Kind.self), name("offsets", OffsetCommand.Kind.self),
            name("groups", GroupCommand.Kind.self), name("access", AccessCommand.Kind.self),
            name("accounts", AccountCommand.Kind.self), name("imports", ImportCommand.Kind.self),
            name("rateQuotas", RateQuotaCommand.Kind.self), name("configuration", ConfigCommand.Kind.self),
            name("clock", ClockCommand.Kind.self), name("queues", QueueCommand.Kind.self),
            name("routing", RoutingCommand.Kind.self), name("virtualHosts", VirtualHostCommand.Kind.self),
            name("subscriptions", SubscriptionCommand.Kind.self), name("backups", BackupCommand.Kind.self),
        ]
        return names.compactMap { $0 }.first ?? "\(kind)"
    }
}

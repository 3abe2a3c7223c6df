import HoldfastBytes

/// Names under which Kafka keeps its own state. Tools take topics with these names for that state, and MirrorMaker
/// leaves them out. So clients cannot create them, and cannot change their records.
enum InternalTopics {
    private static let names = [
        OffsetsPublisher.topic, "__transaction_state", "__share_group_state", "__cluster_metadata",
    ]

    static let reservationReason = "this name is reserved for an internal topic of Kafka"

    static func contains(_ name: String) -> Bool { name.utf8.first == UInt8(ascii: "_") && names.contains(name) }
    static func contains(_ name: ByteSlice) -> Bool {
        !name.isEmpty && name[0] == UInt8(ascii: "_") && contains(name.text)
    }
}

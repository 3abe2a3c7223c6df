/// Higher charges for long names of groups. Kafka's ListGroups response has no pages. With these charges, it has room
/// for all groups that fit into the limits `groups`, `group-members` and `subscriptions` together.
package enum GroupListSize {
    /// Bytes charged in addition to memory, if the name and the protocol type of a group have `length` bytes.
    package static func surcharge(length: Int) -> Int { 7 * max(length - 64, 0) }

    /// Number of subscriptions as which one counts, if the name of its group has `length` bytes.
    static func subscriptionCount(length: Int) -> Int { 1 + length / 128 }
}

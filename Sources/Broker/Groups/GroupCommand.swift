import HoldfastBytes

package enum GroupCommand: Equatable, Sendable {
    /// Stores the members of a group with the classic protocol, after a rebalance or when the last member has left.
    case store(GroupGeneration)
    /// Stores a change of a group that uses the consumer protocol (KIP-848).
    case change(ConsumerMembershipChange)
    /// Deletes a group and its committed offsets. Refused if the group has members.
    case delete(String)
}

extension GroupCommand {
    enum Kind: UInt8 {
        case store = 9
        case delete = 11
        case change = 14
        /// Like `change`, followed by the assignment epochs of each changed member.
        case changeWithEpochs = 60
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .store(let generation): writer.command(Kind.store, generation)
        case .change(let change) where change.hasAssignmentEpochs:
            writer.command(Kind.changeWithEpochs, change)
            for member in change.changed { writer.write(member.assignmentEpochs) }
        case .change(let change): writer.command(Kind.change, change)
        case .delete(let group): writer.command(Kind.delete, group)
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        switch kind {
        case .store: self = .store(try reader.read())
        case .change: self = .change(try reader.read())
        case .changeWithEpochs:
            var change: ConsumerMembershipChange = try reader.read()
            for position in change.changed.indices { try change.changed[position].restoreEpochs(from: &reader) }
            if !change.hasAssignmentEpochs { throw .badValue("number of assignment epochs", 0) }
            self = .change(change)
        case .delete: self = .delete(try reader.read())
        }
    }
}

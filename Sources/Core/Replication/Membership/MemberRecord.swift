import HoldfastRaft

/// Details of one member, as the log records them.
package struct MemberRecord: Hashable, Sendable {
    package let id: MemberID
    /// Random id of the data directory (`NodeIdentity.incarnation`); 0 until the member has sent a `Hello`.
    package var incarnation: UInt64 = 0
    /// Address for the other nodes; nil for an initial voter, whose address the other nodes have in their settings.
    package var peer: Endpoint?
    /// Rack and addresses for clients; empty until the member has sent a `Hello`.
    package var advertisement = Advertisement()

    package init(
        id: MemberID, incarnation: UInt64 = 0, peer: Endpoint? = nil, advertisement: Advertisement = Advertisement()
    ) {
        self.id = id
        self.incarnation = incarnation
        self.peer = peer
        self.advertisement = advertisement
    }
}

import HoldfastBytes

/// Facts about one connection that only operators need.
package struct ClientSummary {
    /// Time at which the connection was opened, in milliseconds since 1970.
    package let openedAt: Int64
    /// Name that the client gives itself; nil until it has given one.
    package private(set) var name: ByteString?
    package internal(set) var receivedBytes = 0
    package internal(set) var sentBytes = 0
    package internal(set) var risks: [ClientRisk] = []

    init(openedAt: Int64) { self.openedAt = openedAt }

    /// Sets the client's name, truncated to 200 bytes.
    package mutating func setName(_ new: ByteString?) {
        name = new?.clipped(to: 200)
    }
}

import HoldfastBytes

/// Rack and client addresses of a node. Each node sends its advertisement to its peers, and the leader writes the
/// advertisements into the log.
package struct Advertisement: Hashable, Sendable {
    /// The machine's rack or availability zone, at most 255 bytes; empty if it has none.
    package var rack: String
    package var listeners: [ListenerAddress]

    package init(rack: String = "", listeners: [ListenerAddress] = []) {
        self.rack = rack
        self.listeners = listeners
    }

    package func endpoint(of listener: String) -> Endpoint? {
        listeners.first { $0.listener == listener }?.endpoint
    }
}

package struct ListenerAddress: Hashable, Sendable {
    /// Name of the listener, such as "kafka-ssl"; the same on all nodes. At most 255 bytes.
    package let listener: String
    package let endpoint: Endpoint

    package init(_ listener: String, _ endpoint: Endpoint) {
        self.listener = listener
        self.endpoint = endpoint
    }
}

/// Byte layout: rack, listener count u8. Each listener: name, endpoint.
extension Advertisement {
    init(reading reader: inout ByteReader) throws(DecodeError) {
        let rack = try reader.shortText()
        let count = Int(try reader.uint8())
        try reader.requireElements(count, minimumSize: 5)
        var listeners: [ListenerAddress] = []
        for _ in 0..<count {
            let name = try reader.shortText()
            listeners.append(ListenerAddress(name, try Endpoint(reading: &reader)))
        }
        self.init(rack: rack, listeners: listeners)
    }

    func encode(into writer: inout ByteWriter) {
        writer.shortText(rack)
        writer.uint8(UInt8(listeners.count))
        for address in listeners {
            writer.shortText(address.listener)
            address.endpoint.encode(into: &writer)
        }
    }
}

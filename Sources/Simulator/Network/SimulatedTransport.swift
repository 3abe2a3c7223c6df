import HoldfastBytes
import HoldfastPorts

/// Network that carries the frames that a `SimulatedTransport` sends.
protocol FrameCarrier: AnyObject {
    /// Sends a frame over the connection with this id. The frame is lost if the connection has broken.
    func send(_ frame: ByteSlice, from sender: NodeID, to receiver: NodeID, over connection: Int)
}

/// Connections of one node to the other nodes. Some may have broken without the node's knowledge.
package final class SimulatedTransport: Transport {
    package var deliver: ((TransportEvent) -> Void)?
    /// Id of the current connection to each peer.
    private(set) var connections: [NodeID: Int] = [:]
    /// Largest frame for which `hasCapacity` returns true, in bytes. Tests lower it to simulate a full send queue.
    package var maximumClientFrame = Int.max
    private let node: NodeID
    private unowned let network: any FrameCarrier

    init(node: NodeID, network: any FrameCarrier) {
        self.node = node
        self.network = network
    }

    func connect(_ peer: NodeID, _ connection: Int) {
        disconnect(peer)
        connections[peer] = connection
        deliver?(.connected(peer))
    }

    func disconnect(_ peer: NodeID) {
        if connections.removeValue(forKey: peer) != nil { deliver?(.disconnected(peer)) }
    }

    package func send(_ pieces: [ByteSlice], to peer: NodeID) -> Bool {
        guard let connection = connections[peer] else { return false }
        var writer = ByteWriter(capacity: pieces.reduce(0) { $0 + $1.count })
        for piece in pieces { writer.bytes(piece) }
        network.send(writer.finish(), from: node, to: peer, over: connection)
        return true
    }

    package func hasCapacity(for bytes: Int, to peer: NodeID) -> Bool { bytes <= maximumClientFrame }
}

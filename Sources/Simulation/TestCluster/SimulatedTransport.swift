import HoldfastBytes
import HoldfastPorts

/// Network that carries the frames that a `SimulatedTransport` sends.
package protocol FrameCarrier: AnyObject {
    /// Sends a frame over the connection with this id. The frame is lost if the connection has broken.
    func send(_ frame: ByteSlice, from sender: NodeID, to receiver: NodeID, over connection: Int)
    /// Number of bytes that a link carries in one tick, beside control frames; nil if there is no limit.
    func bytesPerTick(from sender: NodeID, to receiver: NodeID) -> Int?
}

/// Connections of one node to the other nodes. Some may have broken without the node's knowledge.
///
/// Frames wait in a `LaneScheduler` if the bandwidth is limited. Their fragments are joined on this side, because the
/// network may lose and reorder. It carries a whole frame in place of the last fragment. The others are only contact.
package final class SimulatedTransport: Transport {
    private final class Output {
        var scheduler = LaneScheduler()
        var assembler = FragmentAssembler(maximumFrame: .max)
        /// Bytes that were sent in this tick, without control frames.
        var spent = 0
    }

    package var deliver: ((TransportEvent) -> Void)?
    /// Id of the current connection to each peer.
    package private(set) var connections: [NodeID: Int] = [:]
    /// Largest frame for which `hasCapacity` returns true, in bytes. Tests lower it to simulate a full send queue.
    package var maximumClientFrame = Int.max
    private var outputs: [NodeID: Output] = [:]
    private let node: NodeID
    private unowned let network: any FrameCarrier

    package init(node: NodeID, network: any FrameCarrier) {
        self.node = node
        self.network = network
    }

    package func connect(_ peer: NodeID, _ connection: Int) {
        disconnect(peer)
        connections[peer] = connection
        outputs[peer] = Output()
        deliver?(.connected(peer))
    }

    package func disconnect(_ peer: NodeID) {
        outputs[peer] = nil
        if connections.removeValue(forKey: peer) != nil { deliver?(.disconnected(peer)) }
    }

    /// Reports that the machine of a peer without a link has refused a connection.
    package func reportStopped(_ peer: NodeID) { if connections[peer] == nil { deliver?(.stopped(peer)) } }

    package func send(_ pieces: [ByteSlice], to peer: NodeID, in lane: PeerLane) -> Bool {
        guard let output = outputs[peer] else { return false }
        let size = pieces.reduce(0) { $0 + $1.count }
        let room = room(of: output, to: peer)
        if output.scheduler.hold(pieces, size: size, in: lane, room: room) { return true }
        if lane != .control { output.spent += size }
        transmit(pieces, to: peer, output)
        return true
    }

    package func hasCapacity(for bytes: Int, to peer: NodeID) -> Bool { bytes <= maximumClientFrame }

    package func queuedBytes(to peer: NodeID, in lane: PeerLane) -> Int {
        outputs[peer]?.scheduler.queuedBytes(in: lane) ?? 0
    }

    /// Sends the waiting bytes that the links carry in one tick.
    package func tick() {
        for output in outputs.values { output.spent = 0 }
        for (peer, output) in outputs.filter({ !$0.value.scheduler.isEmpty }).sorted(by: { $0.key < $1.key }) {
            while !output.scheduler.isEmpty, case let limit = room(of: output, to: peer), limit > 0 {
                let before = output.scheduler.queuedBytes
                for pieces in output.scheduler.takeTurn(limit: limit) { transmit(pieces, to: peer, output) }
                output.spent += before - output.scheduler.queuedBytes
            }
        }
    }

    /// Delivers a frame or a fragment that the network has carried.
    package func receive(_ bytes: ByteSlice, from peer: NodeID) {
        let isFragment = bytes[0] == FragmentAssembler.marker
        deliver?(isFragment ? .contact(peer, PeerLane(rawValue: bytes[1])) : .frame(from: peer, bytes))
    }

    private func room(of output: Output, to peer: NodeID) -> Int {
        (network.bytesPerTick(from: node, to: peer) ?? .max) - output.spent
    }

    private func transmit(_ pieces: [ByteSlice], to peer: NodeID, _ output: Output) {
        guard let connection = connections[peer] else { return }
        var writer = ByteWriter(capacity: pieces.reduce(0) { $0 + $1.count })
        for piece in pieces { writer.bytes(piece) }
        var bytes = writer.finish()
        do {
            if case .frame(let frame) = try output.assembler.receive(bytes) { bytes = frame }
        } catch {
            fatalError("node \(node) has made a wrong fragment: \(error)")
        }
        network.send(bytes, from: node, to: peer, over: connection)
    }
}

import HoldfastBytes
import HoldfastPorts

/// Links between the nodes of a `SimulatedCluster`. Frames arrive in order, one with each call of `deliverNext`. Nodes
/// notice at once that a link goes up or down. A link that goes down loses its frames.
package final class SimulatedNetwork: FrameCarrier {
    private var frames: [(from: NodeID, to: NodeID, bytes: ByteSlice)] = []
    private var transports: [NodeID: SimulatedTransport] = [:]
    /// Pairs of nodes whose link is down.
    private var cut: Set<Set<NodeID>> = []
    /// Bytes that each link of a node carries in one tick and direction. Links between other nodes have no limit.
    package var bandwidths: [NodeID: Int] = [:]

    package func attach(_ machine: Machine) {
        transports[machine.id] = machine.transport
        refreshConnections()
    }

    /// Removes a node from the network. Its links go down.
    package func detach(_ node: NodeID) {
        transports[node] = nil
        frames.removeAll { $0.from == node || $0.to == node }
        for other in transports.keys.sorted() { transports[other]?.disconnect(node) }
    }

    package func isUp(_ one: NodeID, _ other: NodeID) -> Bool { !cut.contains([one, other]) }

    package func setLink(_ one: NodeID, _ other: NodeID, up: Bool) {
        if up { cut.remove([one, other]) } else { cut.insert([one, other]) }
        if !up { frames.removeAll { cut.contains([$0.from, $0.to]) } }
        refreshConnections()
    }

    /// Reports to every node which links have gone up or down.
    package func refreshConnections() {
        let nodes = transports.keys.sorted()
        for node in nodes {
            for other in nodes where other != node {
                guard let transport = transports[node] else { continue }
                if cut.contains([node, other]) {
                    transport.disconnect(other)
                } else if transport.connections[other] == nil {
                    transport.connect(other, 1)
                }
            }
        }
    }

    package func send(_ frame: ByteSlice, from sender: NodeID, to receiver: NodeID, over connection: Int) {
        frames.append((sender, receiver, frame))
    }

    package func bytesPerTick(from sender: NodeID, to receiver: NodeID) -> Int? {
        bandwidths.isEmpty ? nil : [bandwidths[sender], bandwidths[receiver]].compactMap { $0 }.min()
    }

    /// Reorders, drops or duplicates the frames in flight. `order` lists the indexes to keep; 0 is the oldest frame.
    package func rearrange(_ order: [Int]) { frames = order.map { frames[$0] } }

    package var framesInFlight: Int { frames.count }

    /// Delivers the oldest frame. Returns false if there is none.
    package func deliverNext() -> Bool {
        guard !frames.isEmpty else { return false }
        let frame = frames.removeFirst()
        transports[frame.to]?.receive(frame.bytes, from: frame.from)
        return true
    }
}

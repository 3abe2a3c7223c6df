import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// Help for the workloads that wait for delayed and half messages at the end of a run.
extension Simulation {
    /// Sets slow clocks right if a node is lost, or if removals have left half of the voters slow. Otherwise the clocks
    /// of a majority could not reach a due time.
    func correctClocks() {
        let voters = clusterOperator.membership.voters
        let slow = machines.count { voters.contains($0.id.rawValue) && $0.clock.wallOffsetMilliseconds < 0 }
        guard 2 * slow >= voters.count || machines.contains(where: \.health.isKeptDown) else { return }
        for clock in machines.map(\.clock) where clock.wallOffsetMilliseconds < 0 {
            clock.wallOffsetMilliseconds = 0
        }
    }

    /// Checks Q13: describes a message that waits for room; nil if there is none. The caller's consumers empty the
    /// queues meanwhile. The queues of other workloads may still be full, and do not count.
    func stuckPendingMessages(_ broker: Broker) -> String? {
        for number in broker.queueCandidates where broker.size(ofTopic: number).records == 0 {
            guard case let count = broker.pendingCount(for: number), count > 0,
                let name = broker.queue(ofTopic: number)?.declaration.name.name
            else { continue }
            return "Q13: \(count) messages wait for room in queue \(name), which is empty"
        }
        return nil
    }

    /// Describes a message that waits in an internal queue; nil if there is none.
    func pendingWork() -> String? {
        guard let broker = machines.first(where: \.isLeader)?.node?.replica.broker else {
            return "I17: no node leads"
        }
        if let wrong = stuckPendingMessages(broker) { return wrong }
        for number in broker.internalQueues {
            guard let queue = broker.queue(ofTopic: number),
                let partition = broker.partition(PartitionKey(queue: number)),
                case let name = queue.declaration.name.name, name != "parked",
                let first = queue.settled.complement(in: partition.logStartOffset..<partition.endOffset).first
            else { continue }
            return "\(name == "half" ? "T4" : "T5"): the message at offset \(first) stays in the queue \(name)"
        }
        return nil
    }
}

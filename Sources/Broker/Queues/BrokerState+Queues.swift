extension BrokerState {
    mutating func apply(_ command: QueueCommand, _ changes: inout BrokerChanges) -> ApplyResult {
        switch command {
        case .declare(let declaration, let id):
            return directory.declare(declaration, id: id, index: appliedIndex)
        case .deliver(let delivery):
            let rejected = produce(delivery.table, &changes)
            for step in delivery.steps {
                var settled = step.settled.ranges
                for move in step.moves where move.targets.contains(where: { hasTaken($0, rejected) }) {
                    settled += move.offsets.ranges
                }
                changes.insert(PartitionKey(queue: step.queue))
                directory.apply(step, settling: settled)
            }
            return .produced(rejected: rejected)
        }
    }

    private func hasTaken(_ queue: UInt32, _ rejected: [RejectedItem]) -> Bool {
        directory.slot(queue) != nil && !rejected.contains { $0.key.topic == queue }
    }
}

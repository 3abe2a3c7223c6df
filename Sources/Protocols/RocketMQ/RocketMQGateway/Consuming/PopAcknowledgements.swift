import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRocketMQWire

/// Handles the requests that return the receipts of popped messages.
struct PopAcknowledgements {
    private static let invalid = RocketMQError(
        .noMessage, "the receipt is not from the message's latest delivery, or an earlier message must come first")

    let request: Request

    /// Handles an acknowledgement (200051), or with `release` a change of the invisible time (200053).
    func settle(_ type: AckType) throws(RocketMQError) {
        let header = try PopAckRequest(request.command.fields)
        let topic = try RocketMQTopic(header.topic)
        let grant = try request.responder.grantConsuming(topic, group: try GroupName.parse(header.group))
        let number = try topic.readable(grant.topic.shape).number
        let time = type == .accept ? 0 : try Pops.invisibleTime(header.invisibleMilliseconds, minimum: 0)
        guard let receipt = PopReceipt(header.receipt) else { throw Self.invalid }
        let fields: HeaderFields = type == .accept ? [:] : receipt.changeFields
        try settle(
            receipt.receipts(of: [header.offset], in: header.partition), number, type, time, with: grant, fields: fields
        )
    }

    /// Handles a batch acknowledgement (200151). Its valid receipts count even if it fails because of another one.
    func acceptBatch() throws(RocketMQError) {
        let acks = try BatchAck.list(from: request.command.body)
        guard let first = acks.first, acks.allSatisfy({ $0.group == first.group && $0.topic == first.topic }) else {
            throw .malformed("a batch must have acknowledgements, all of one group and topic")
        }
        let topic = try RocketMQTopic(first.topic)
        let grant = try request.responder.grantConsuming(topic, group: try GroupName.parse(first.group))
        let shape = try topic.readable(grant.topic.shape)
        var receipts: [TakeReceipt] = []
        for ack in acks {
            let offsets = try Self.offsets(of: ack, limit: SubscriptionOperations.maximumMessages - receipts.count)
            receipts += ack.receipt.receipts(of: offsets, in: ack.partition)
        }
        // Java lists the elements in any order, but an orderly consumer's earlier messages must be settled first.
        receipts.sort { ($0.partition, $0.offset) < ($1.partition, $1.offset) }
        try settle(receipts, shape.number, .accept, 0, with: grant, fields: [:])
    }

    private static func offsets(of ack: BatchAck, limit: Int) throws(RocketMQError) -> [Int64] {
        guard let bytes = Base64.decode(ack.bits) else { throw .malformed("the bits of a batch are not Base64") }
        var offsets: [Int64] = []
        for index in 0..<bytes.count where bytes[index] != 0 {
            for bit in 0..<8 where bytes[index] >> bit & 1 == 1 {
                offsets.append(ack.startOffset &+ Int64(8 * index + bit))
            }
            guard offsets.count <= limit else {
                throw .malformed("a batch can acknowledge at most \(SubscriptionOperations.maximumMessages) messages")
            }
        }
        return offsets
    }

    /// Responds with `fields` if all receipts are valid.
    private func settle(
        _ receipts: [TakeReceipt], _ topic: UInt32, _ type: AckType, _ milliseconds: Int64, with grant: ConsumerGrant,
        fields: HeaderFields
    ) throws(RocketMQError) {
        let responder = try request.responder.holding(512 + receipts.count * MemoryLayout<TakeReceipt>.stride)
        // Java does not retry an acknowledgement, so the call gets time for an election.
        let end = request.session.gateway.hub.now + .seconds(10)
        request.session.gateway.hub.subscriptions.settle(
            receipts, topic: topic, type, milliseconds: milliseconds, with: grant, deadline: end
        ) {
            switch $0 {
            case .success(let areValid) where areValid.contains(false): responder.fail(Self.invalid)
            case .success: responder.respond(fields: fields)
            case .failure(let error): responder.fail(RocketMQError(error))
            }
        }
    }
}

extension PopReceipt {
    /// The leader checks the partition, which may be one of the group's retry topic.
    fileprivate func receipts(of offsets: [Int64], in partition: Int32) -> [TakeReceipt] {
        offsets.map { offset in
            var receipt = TakeReceipt(
                subscription: subscription, partition: UInt32(bitPattern: partition), offset: offset, token: token)
            receipt.isOrdered = isOrdered
            return receipt
        }
    }
}

extension ConsumerGrant {
    /// Token of an orderly POP with this `attemptId`; nil if the id is empty. A repeated POP has the same token at
    /// every node, and so gets the same messages.
    func token(ofAttempt id: ByteSlice, partition: Int32) -> UInt64? {
        if id.isEmpty { return nil }
        let names = [permissions.client.principal.text, group.name, topic.name, "\(partition)", ByteString(id)]
        return max(Digest.sha256.hash(ByteSlice(names.joined(separator: "\n"))).uint64(at: 0) >> 1, 1)
    }
}

import HoldfastBytes

/// Receipts of a RocketMQ consumer. Only one request at a time uses a receipt, so that the requests keep their order.
final class Receipts {
    /// Receipts by token and message.
    private var receipts: [Int: [SubscriptionHistory.Place: ByteString]] = [:]
    /// Requests for each receipt. The first one is under way.
    private var requests: [ByteString: [(ByteString) -> Void]] = [:]

    func add(_ receipt: ByteString, of place: SubscriptionHistory.Place, token: Int) {
        receipts[token, default: [:]][place] = receipt
    }

    /// Calls `send` with the delivery's receipt, when all earlier requests with that receipt have their answers.
    func use(of delivery: SubscriptionHistory.Delivery, _ send: @escaping (ByteString) -> Void) {
        guard let receipt = receipts[delivery.take.token]?[delivery.place] else { return }
        requests[receipt, default: []].append(send)
        if requests[receipt]?.count == 1 { send(receipt) }
    }

    func onAnswer(for receipt: ByteString) {
        _ = requests[receipt]?.removeFirst()
        requests[receipt]?.first?(receipt)
    }
}

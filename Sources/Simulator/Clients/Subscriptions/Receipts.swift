/// Receipts of a RocketMQ consumer. Only one request at a time uses a receipt, so that the requests keep their order.
final class Receipts {
    /// Receipts by token and message.
    private var receipts: [Int: [SubscriptionHistory.Place: String]] = [:]
    /// Requests for each receipt. The first one is under way.
    private var requests: [String: [(String) -> Void]] = [:]

    func add(_ receipt: String, of place: SubscriptionHistory.Place, token: Int) {
        receipts[token, default: [:]][place] = receipt
    }

    /// Calls `send` with the delivery's receipt, when all earlier requests with that receipt have their answers.
    func use(of delivery: SubscriptionHistory.Delivery, _ send: @escaping (String) -> Void) {
        guard let receipt = receipts[delivery.take.token]?[delivery.place] else { return }
        requests[receipt, default: []].append(send)
        if requests[receipt]?.count == 1 { send(receipt) }
    }

    func onAnswer(for receipt: String) {
        _ = requests[receipt]?.removeFirst()
        requests[receipt]?.first?(receipt)
    }
}

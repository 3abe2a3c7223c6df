import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords

/// Notices when a client publishes a copy of a message that it has fetched. Its rejection of that message is then no
/// loss. Symfony Messenger retries in this way, and moves the last attempt to its failure transport.
///
/// Such a copy has new metadata at the start of its body, so only the ends of the bodies are compared. Only the last
/// `get` of each session is watched, which costs the other clients nothing.
struct CopyWatch {
    final class Original {
        let receipt: Receipt
        fileprivate let ending: ByteString
        fileprivate let session: QueueClient
        fileprivate let user: Principal
        fileprivate(set) var isCopied = false

        fileprivate init(_ delivery: Delivery, of session: LeaderSession) {
            receipt = delivery.receipt
            ending = CopyWatch.ending(of: delivery.message.body)
            self.session = session.id
            user = session.user
        }
    }

    private static let comparedBytes = 64

    private var originals: [ByteString: Original] = [:]

    var isEmpty: Bool { originals.isEmpty }

    private static func ending(of body: ByteSlice) -> ByteString {
        ByteString(body.dropFirst(max(body.count - comparedBytes, 0)))
    }

    mutating func watch(_ delivery: Delivery, of session: LeaderSession) -> Original {
        let original = Original(delivery, of: session)
        originals[original.ending] = original
        return original
    }

    mutating func forget(_ original: Original) {
        if originals[original.ending] === original { originals[original.ending] = nil }
    }

    /// Another connection's message to the same queue is no copy: it is probably the next job of the producer.
    func onPublished(_ message: Publication, by session: LeaderSession) {
        guard let original = originals[Self.ending(of: message.body)], original.user == session.user,
            original.session == session.id || !message.queues.contains(original.receipt.queue)
        else { return }
        original.isCopied = true
    }
}

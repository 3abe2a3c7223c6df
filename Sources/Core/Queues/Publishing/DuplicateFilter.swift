import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Finds the duplicates among the messages of one publish or one transaction. It changes nothing, so the messages can
/// still be refused.
struct DuplicateFilter {
    enum Verdict {
        /// The message is not a duplicate. The id is nil if the message has none, or the queue has no deduplication.
        case new(NewID?)
        case duplicate
        /// An open transaction has a message with the same id, and may still abort.
        case undecided
    }

    /// Ids of the transaction's earlier messages; nil for a single publish.
    private var earlier: EarlierIDs = nil
    /// If this is set, only this user's open transactions count. An id in another user's is treated as no id.
    var awaitedUser: Principal?
    /// Decoded properties of the current message, in an array so that an unused filter is small.
    private var decoded: [MessageProperties] = []

    /// Checks the copy of a message for one queue. All calls must be for the same message.
    mutating func check(_ publication: Publication, in queue: QueueID, _ context: QueueContext) -> Verdict {
        guard let topic = UInt32(exactly: queue), let hasher = context.leader.idHasher(ofTopic: topic),
            let digest = digest(of: publication.message, hasher, context)
        else { return .new(nil) }
        let id = NewID(digest, time: publication.time)
        switch context.leader.original(of: id, in: topic, earlier: &earlier) {
        case .open(let producer):
            let isAwaited = awaitedUser == nil || awaitedUser == context.broker.owner(ofProducer: producer)
            return isAwaited ? .undecided : .new(nil)
        case .committed, .accepted: return .duplicate
        case nil: return .new(id)
        }
    }

    private mutating func digest(of message: QueueMessage, _ hasher: IDHasher, _ context: QueueContext) -> IDDigest? {
        let properties = message.properties
        context.charge(Steps.message + 4 * Steps.copying(properties.count))
        do {
            if let digest = try hasher.digest(ofMessageIDIn: properties) { return digest }
            if decoded.isEmpty {
                decoded = [try MessageProperties(properties)]
                context.charge(Steps.coding(decoded[0].attributes, bytes: properties.count))
            }
            if decoded[0].headers?[MessageIDSource.uniqueKey] != nil {
                context.charge(4 * Steps.copying(message.body.count))
            }
            return hasher.digest(of: decoded[0], body: message.body)
        } catch {
            // Properties in another format have no id.
            return nil
        }
    }

    /// Removes the copies that are duplicates from a transaction. Returns their queues, and for each publication the
    /// ids in its remaining queues.
    static func apply(
        to publications: inout [Publication], awaiting user: Principal?, _ context: QueueContext
    ) throws(QueueError) -> (duplicates: [QueueID], ids: [[NewID?]]) {
        var duplicates = [QueueID]()
        var ids = [[NewID?]](repeating: [], count: publications.count)
        guard context.broker.hasDedupWindows else { return (duplicates, ids) }
        var filter = DuplicateFilter()
        filter.earlier = [:]
        filter.awaitedUser = user
        for (number, publication) in publications.enumerated() {
            filter.decoded = []
            publications[number].queues = []
            for queue in publication.queues {
                switch filter.check(publication, in: queue, context) {
                case .duplicate: duplicates.append(queue)
                case .undecided: throw .broker(.originalInTransaction)
                case .new(let id):
                    publications[number].queues.append(queue)
                    ids[number].append(id)
                }
            }
        }
        return (duplicates, ids)
    }
}

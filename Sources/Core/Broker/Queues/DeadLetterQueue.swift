import HoldfastBytes
import HoldfastRecords

/// The queue `dlq.<queue>`, which the leader makes for dead letters that have no other target. If the name is taken,
/// the leader tries `dlq2.<queue>`, `dlq3.<queue>` and so on.
///
/// Unroutable messages go to `holdfast.unroutable.<exchange>` instead. Any publisher can cause such a queue, so its
/// name must be one that no application wants.
package enum DeadLetterQueue {
    package static let attempts = 1...99
    /// Queue argument that stores the source queue's name.
    fileprivate static let sourceArgument: ByteString = "x-dlq-source"
    private static let markers: (dead: ByteString, unroutable: ByteString) = ("dlq", "holdfast.unroutable")

    /// Whether a queue's name begins like one of these.
    package static func hasMarker(_ name: ByteString) -> Bool {
        name.hasPrefix(markers.dead) || name.hasPrefix(markers.unroutable)
    }

    /// Declaration of the dead-letter queue for `source`.
    package static func declaration(
        for source: QueueName, owner: ByteString, attempt: Int, isForUnroutable: Bool = false
    ) -> QueueDeclaration {
        let marker = isForUnroutable ? markers.unroutable : markers.dead
        var name = marker.bytes + (attempt == 1 ? "." : "\(attempt).").utf8 + source.name.bytes
        let arguments: FieldTable = [sourceArgument: .text(source.name)]
        if name.count > 255 {
            var digest = StateDigest()
            digest.add(ByteSlice(name))
            let ending = Array(".\(String(digest.value, radix: 16))".utf8)
            name = name.prefix(255 - ending.count) + ending
        }
        return QueueDeclaration(
            name: source.sibling(ByteString(name)), isDurable: true, isAutoDelete: false, arguments: arguments,
            owner: owner)
    }

    /// Name of the queue or exchange for which the leader has made `queue`; nil for the queues of clients.
    package static func source(of queue: QueueDeclaration) -> QueueName? {
        guard hasMarker(queue.name.name), let name = queue.arguments[sourceArgument]?.text, name.count <= 255
        else { return nil }
        return queue.name.sibling(name)
    }

    /// Parses the topic name of a dead-letter queue; nil for other names. `source` is the topic name of the source
    /// queue. `markerEnd` is the length of the name up to the end of "dlq.", in bytes.
    fileprivate static func parse(_ topic: ByteString) -> (source: ByteString, markerEnd: Int)? {
        let start = topic.firstIndex(of: UInt8(ascii: "/")).map { $0 + 1 } ?? 0
        let marker = topic[start...].starts(with: markers.dead) ? markers.dead : markers.unroutable
        guard topic[start...].starts(with: marker) else { return nil }
        let rest = topic[start...].dropFirst(marker.count).drop { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        guard rest.first == UInt8(ascii: "."), rest.count > 1 else { return nil }
        let source = Array(topic[..<start]) + rest.dropFirst()
        return (ByteString(source), topic.count - rest.count + 1)
    }

    fileprivate static func namedSource(of queue: QueueDeclaration) -> ByteString? {
        queue.name.name.count == 255 ? source(of: queue)?.topicName : nil
    }
}

extension Broker {
    /// Whether the leader has made this queue as a `DeadLetterQueue`.
    package func isFallbackQueue(_ name: QueueName, _ arguments: FieldTable) -> Bool {
        guard DeadLetterQueue.hasMarker(name.name), mayBeDeadLetterQueue(name.topicName)
        else { return false }
        return arguments[DeadLetterQueue.sourceArgument] != nil
    }

    /// Whether the warnings about a queue are muted. Muting its source is enough for a queue with only spare messages.
    package func isMuted(_ queue: QueueDeclaration) -> Bool {
        if isMuted(queue.name) { return true }
        guard let source = DeadLetterQueue.source(of: queue), number(ofQueue: queue.name).map(isOnlySpare) == true
        else { return false }
        return isMuted(source) || isMuted(source, isExchange: true)
    }

    package func mayBeDeadLetterQueue(_ topic: ByteString) -> Bool {
        topic.count <= QueueName.maximumTopicLength && DeadLetterQueue.parse(topic) != nil
    }

    /// The name that permissions must match: that of the source for a `DeadLetterQueue` that the leader has made.
    package func nameForPermissions(ofQueue name: QueueName) -> ByteString {
        guard DeadLetterQueue.hasMarker(name.name), let queue = number(ofQueue: name).flatMap(queue(ofTopic:))
        else { return name.name }
        return (DeadLetterQueue.source(of: queue.declaration) ?? name).name
    }

    /// Finds the source queue of `topic`; nil unless `topic` is a `DeadLetterQueue` or may become one.
    private func deadLetterSource(of topic: ByteString) -> (source: ByteString, markerEnd: Int)? {
        guard topic.count <= QueueName.maximumTopicLength, let parsed = DeadLetterQueue.parse(topic) else {
            return nil
        }
        // Kafka applications also use names like "dlq.orders". Such ordinary topics inherit no access rules.
        guard let number = topicNumber(named: topic) else {
            return topicNumber(named: parsed.source).flatMap(isQueue) == false ? nil : parsed
        }
        guard let declaration = queue(ofTopic: number)?.declaration else { return nil }
        return (DeadLetterQueue.namedSource(of: declaration) ?? parsed.source, parsed.markerEnd)
    }

    /// The access rules for a resource. A `DeadLetterQueue` also inherits the rules of its source queue. An allow rule
    /// for a prefix shorter than "dlq." applies to a dead-letter queue only if it also covers the source queue.
    package func rules(for type: AclResourceType, _ name: ByteString) -> AclTable.Rules {
        var name = name
        var entries = [AclTable.Entry]()
        // The loop is bounded, because clients can create a cycle of names with `x-dlq-source`.
        for _ in 0..<64 where type == .topic {
            guard let (source, markerEnd) = deadLetterSource(of: name) else { break }
            for var entry in acls.entries(about: type, name) {
                if entry.resource.name.count < markerEnd { entry.rules.removeAll { !$0.isDenial } }
                if !entry.rules.isEmpty { entries.append(entry) }
            }
            name = source
        }
        return AclTable.Rules(entries: entries + acls.entries(about: type, name))
    }
}

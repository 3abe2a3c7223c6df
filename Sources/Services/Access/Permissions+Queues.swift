import HoldfastBroker
import HoldfastBytes
import HoldfastNamePatterns
import HoldfastRecords

/// Use of a queue or an exchange. Either an access rule or a `VirtualHostPermission` can allow it.
package enum QueueAction {
    case declare, delete, inspect, read, write, purge
    /// Publishing to a queue through the default exchange. A `write` pattern must match "amq.default".
    case publishByName

    package var operation: AclOperation {
        switch self {
        case .declare: .create
        case .delete, .purge: .delete
        case .inspect: .describe
        case .read: .read
        case .write, .publishByName: .write
        }
    }
}

extension Permissions {
    /// Whether the client may open a virtual host. A user without an account may: access rules decide each request.
    /// That does not hold for a token, which the identity provider may issue to anybody in the company.
    package func allowOpening(_ host: ByteString) -> Bool {
        client.groups == nil && broker.accounts[client.user] == nil || allowSomething(in: host)
    }

    /// Whether the client has a permission in the virtual host, or the access rules allow it something there.
    package func allowSomething(in host: ByteString) -> Bool {
        areUnlimited || authorizer.settings.allowsWithoutACL || permission(in: host) != nil
            || broker.acls.allowsAnything(in: host, by: client.subject, at: client.host)
    }

    /// Whether an access rule or a virtual host permission allows the action. A deny rule takes precedence over both.
    package func allow(_ action: QueueAction, on name: QueueName, isExchange: Bool = false) -> Bool {
        if areUnlimited { return true }
        // A direct reply needs the secret reply key. The queue's name is not enough, because lists and logs show it.
        if action == .publishByName, name.isForReplies { return false }
        let topic = name.topicName
        if allow(action.operation, .topic, topic) || action == .inspect && allow(.create, .topic, topic) { return true }
        guard let permission = permission(in: name.host), !deny(action.operation, .topic, topic) else { return false }
        let matcher = authorizer.matcher
        let subject = isExchange ? name.name : broker.nameForPermissions(ofQueue: name)
        return switch action {
        case .inspect: true
        // A new queue can replace an empty topic of its name, but a virtual host permission covers no topics.
        case .declare where !isExchange && isTopic(topic): false
        case .declare, .delete: matcher.matches(permission.configure, subject)
        case .read, .purge: matcher.matches(permission.read, subject)
        case .write: matcher.matches(permission.write, subject)
        case .publishByName: matcher.matches(permission.write, "amq.default")
        }
    }

    /// Whether the topic is a queue, and the client may do there what `operation` does to a topic's messages.
    package func allow(_ operation: AclOperation, onQueueOf topic: ByteString) -> Bool {
        let actions: [AclOperation: QueueAction] = [.describe: .inspect, .read: .read, .write: .publishByName]
        guard let action = actions[operation], let queue = broker.topicNumber(named: topic).flatMap(broker.queue)
        else { return false }
        return allow(action, on: queue.declaration.name)
    }

    /// Whether the action is forbidden. If so, this counts and logs a refusal.
    package func mustRefuse(_ action: QueueAction, on name: QueueName, isExchange: Bool = false) -> Bool {
        if allow(action, on: name, isExchange: isExchange) { return false }
        auditRefusal("\(action.operation)", name.label(isExchange: isExchange))
        return true
    }

    /// Whether a message that the client was allowed to publish may go on to `queue` through the default exchange.
    /// As in RabbitMQ, a permission's patterns do not limit dead letters and alternate exchanges.
    package func allowForwarding(to queue: QueueName) -> Bool {
        if queue.isForReplies { return areUnlimited }
        return areUnlimited || allow(.write, .topic, queue.topicName)
            || permission(in: queue.host)?.write.isEmpty == false && !deny(.write, .topic, queue.topicName)
    }

    /// Whether a policymaker may change the policies of `host`. A policy can delete any queue there, also a later one,
    /// and can drop or redirect its messages. So the user must have all permissions on all names.
    package func allowPolicies(in host: ByteString) -> Bool {
        if areUnlimited { return true }
        guard let own = permission(in: host) else { return false }
        return [own.configure, own.write, own.read].allSatisfy { $0 == ".*" || $0 == "^.*" }
            && !broker.acls.deniesAnyTopic(to: client.subject, at: client.host)
    }

    /// Whether the queue has this dead-letter target already, and the client may name it again without further
    /// permissions. RabbitMQ checks permissions for the target only when it creates a queue.
    package func allowRepeating(deadLetterArguments new: FieldTable, of queue: QueueName) -> Bool {
        let exchange: ByteString = "x-dead-letter-exchange"
        let key: ByteString = "x-dead-letter-routing-key"
        guard permission(in: queue.host) != nil, let number = broker.number(ofQueue: queue),
            let old = broker.queue(ofTopic: number)?.declaration.arguments, let target = old[exchange]?.text,
            new[exchange] == old[exchange], new[key] == old[key]
        else { return false }
        return !deny(passingFrom: queue, to: target.isEmpty ? old[key]?.text ?? "" : target)
    }

    /// Like `allowRepeating(deadLetterArguments:of:)`, for the alternate exchange of an exchange.
    package func allowRepeating(alternate: ByteString, of exchange: QueueName) -> Bool {
        permission(in: exchange.host) != nil && broker.routing[exchange]?.alternate == alternate
            && !deny(passingFrom: exchange, to: alternate)
    }

    private func deny(passingFrom source: QueueName, to target: ByteString) -> Bool {
        deny(.read, .topic, source.topicName)
            || deny(.write, .topic, source.sibling(target.isEmpty ? "amq.default" : target).topicName)
    }

    private func permission(in host: ByteString) -> VirtualHostPermission? {
        isLockedOut ? nil : broker.accounts.permission(of: client.user, in: host)
    }

    private func isTopic(_ name: ByteString) -> Bool {
        broker.topicNumber(named: name).flatMap(broker.isQueue) == false || authorizer.owner(ofTopic: name) != nil
    }
}

/// Matches names against the patterns of permissions, for all clients of a node.
final class PermissionMatcher {
    private struct Query: Hashable {
        let pattern: ByteString
        let name: ByteString
    }

    private static let maximumSteps = 50_000
    private static let maximumPatterns = 1_000
    private static let maximumResults = 20_000

    private lazy var searcher = SearchPattern.Searcher()
    private var patterns: [ByteString: Result<SearchPattern, any Error>] = [:]
    private var results: [Query: Bool] = [:]

    /// Whether `text` matches a part of `name`. A pattern that is invalid, or needs too many steps, does not match.
    func matches(_ text: ByteString, _ name: ByteString) -> Bool {
        if text.isEmpty || text == ".*" { return !text.isEmpty }
        let query = Query(pattern: text, name: name)
        if let known = results[query] { return known }
        if results.count >= Self.maximumResults { results = [:] }
        if patterns.count >= Self.maximumPatterns { patterns = [:] }
        if patterns[text] == nil { patterns[text] = Result { try SearchPattern(text.description) } }
        guard case .success(let pattern) = patterns[text] else { return false }
        var budget = Self.maximumSteps
        let isMatch = searcher.search(for: pattern, in: name.bytes, budget: &budget) == true
        results[query] = isMatch
        return isMatch
    }
}

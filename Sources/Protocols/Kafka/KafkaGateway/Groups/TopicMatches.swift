import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNamePatterns
import HoldfastNode

/// Topics that match a pattern, and that one client may describe. `advance` compares one topic at a time. Each topic is
/// compared once, unless the access rules change.
final class TopicMatches {
    /// Memory of a compiled pattern with its work space, and of each topic that matches, in bytes.
    private static let baseBytes = 32 << 10
    private static let topicBytes = 64

    let text: ByteString
    /// Sorted names of the topics at the end of the last walk; nil before that.
    private(set) var names: [ByteString]?
    /// First comparison that has exceeded the limit of steps. Such a topic does not match.
    private(set) var failure: NamePatternError?
    /// Error if the user's memory quota was too small. Some topics may then be missing.
    private(set) var refusal: BrokerError?

    private let pattern: NamePattern
    private let permissions: Permissions
    private let catalog: TopicCatalog
    private var found: [(number: UInt32, name: ByteString)] = []
    /// State of the topics and rules when the last walk began.
    private var stamp: TopicCatalog.Stamp?
    /// Topics that the current walk has not reached yet; nil between walks.
    private var rest: AnyIterator<UInt32>?
    private var memory: Reservation?

    init(_ text: ByteString, _ permissions: Permissions, _ catalog: TopicCatalog) throws(NamePatternError) {
        pattern = try NamePattern(text.description)
        self.text = text
        self.permissions = permissions
        self.catalog = catalog
    }

    var isCurrent: Bool { rest == nil && stamp == catalog.stamp }

    /// Compares the next topic. Returns false at the end of a walk.
    func advance() -> Bool {
        if isCurrent { return false }
        if rest == nil { begin() }
        guard let number = rest?.next() else {
            found = found.filter { permissions.view.hasTopic($0.number) }.sorted { $0.name < $1.name }
            names = found.map(\.name)
            rest = nil
            catalog.gateway.hub.scans.charge(4 * found.count)
            return false
        }
        // As in Kafka, patterns do not match internal topics.
        guard let name = catalog.name(ofTopic: number), !InternalTopics.contains(name),
            permissions.allow(.describe, .topic, name)
        else { return true }
        do {
            let isMatch = try pattern.matches(name, charging: catalog.gateway.hub.scans)
            if isMatch, reserve(topics: found.count + 1) { found.append((number, name)) }
        } catch {
            failure = failure ?? error
            catalog.countPatternFailure()
        }
        return true
    }

    private func begin() {
        let now = catalog.stamp
        if let stamp, stamp.rulesChangedAt == now.rulesChangedAt, stamp.directory.numbers <= now.directory.numbers {
            rest = AnyIterator((stamp.directory.numbers..<now.directory.numbers).makeIterator())
        } else {
            found = []
            rest = AnyIterator(permissions.view.topicNumbers.makeIterator())
            refusal = nil
        }
        stamp = now
        reserve(topics: found.count)
    }

    /// Charges the pattern and its topics to the user. Returns false if they have no room.
    @discardableResult private func reserve(topics count: Int) -> Bool {
        let quotas = catalog.gateway.hub.replica.quotas
        let bytes = Self.baseBytes + count * Self.topicBytes
        do {
            memory = try quotas.reserve(
                bytes, of: .patternMatches, for: permissions.client.principal, replacing: memory)
            return true
        } catch {
            refusal = error
            return false
        }
    }
}

/// All matches that are in use. Members with the same pattern and the same permissions share one walk over the topics.
struct SharedMatches {
    private struct Entry {
        weak var matches: TopicMatches?
    }

    private var entries: [[ByteString]: Entry] = [:]

    /// Finds or creates the matches of a pattern. Throws if the pattern is invalid.
    mutating func matches(
        of text: ByteString, for permissions: Permissions, _ catalog: TopicCatalog
    ) throws(NamePatternError) -> TopicMatches {
        let client = permissions.client
        let key =
            catalog.checksPermissions
            ? [text, client.principal.text, client.host, ByteString(client.listener.name)]
                + (client.groups?.names ?? []) : [text]
        if let known = entries[key]?.matches { return known }
        let new = try TopicMatches(text, permissions, catalog)
        entries[key] = Entry(matches: new)
        return new
    }

    mutating func removeUnused() { if !entries.isEmpty { entries = entries.filter { $0.value.matches != nil } } }
}

extension NamePattern {
    /// Compares a name, and charges the work to this turn of the event loop.
    func matches(_ name: ByteString, charging scans: ClientScans) throws(NamePatternError) -> Bool {
        // Four steps of a pattern take about as long as one step of a turn.
        defer { scans.charge((lastSteps + name.count) / 4) }
        return try matches(name.description)
    }
}

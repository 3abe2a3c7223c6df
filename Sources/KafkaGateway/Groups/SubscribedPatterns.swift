import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNamePatterns

/// Topic patterns of a group's members, and the topics that they match. Each pattern is compared with each topic once.
struct SubscribedPatterns {
    private let catalog: TopicCatalog
    private var matches: [ByteString: Matches] = [:]
    /// Rights of the members, by member id. The log does not have them, so a new leader learns them from heartbeats.
    private var rights: [ByteString: Rights] = [:]

    /// Cached results of `describable`, and the version of the topics and access rules for which they are valid.
    private var filtered: (stamp: TopicCatalog.Stamp?, names: [[ByteString]: [ByteString]]) = (nil, [:])

    private struct Matches {
        let pattern: NamePattern
        /// Names of the matching topics, sorted, without duplicates.
        var names: [ByteString] = []
        /// Internal id of the first topic that has not been compared with the pattern yet.
        var next: UInt32 = 0
        /// Value of `catalog.stamp.directory` at the last update. If it is still the same, the topics have not changed.
        var stamp: DirectoryVersion?
    }

    init(_ catalog: TopicCatalog) { self.catalog = catalog }

    /// Adds a pattern. Throws if it is invalid, or if the comparison with an existing topic takes too many steps.
    mutating func add(_ text: ByteString) throws(NamePatternError) {
        if matches[text] != nil { return }
        var found = Matches(pattern: try NamePattern(text.description))
        try update(&found) { (failure) throws(NamePatternError) in throw failure }
        matches[text] = found
    }

    /// Records the rights of a member. Returns true if they may differ from those recorded before.
    mutating func record(_ new: Rights, of id: ByteString) -> Bool {
        catalog.checksRights && rights.updateValue(new, forKey: id)?.client != new.client
    }

    /// Sorted names of the topics that `member` reads. Topics that it subscribes to by name may not exist.
    mutating func topics(of member: ConsumerMember) -> [ByteString] {
        guard let text = member.pattern, var names = names(matching: text) else { return member.topics }
        if let rights = rights[member.id] {
            names = describable(names, matching: text, by: rights)
        } else if catalog.checksRights {
            // The member keeps its topics until its rights are known.
            let all = names
            names = catalog.named(member.target).map(\.topic).sorted().filter { topic in
                all.dropFirst(all.lowerBound { $0 < topic }).first == topic
            }
        }
        return member.topics.isEmpty ? names : Set(names).union(member.topics).sorted()
    }

    /// Keeps the `names` that `rights` may describe. The result is cached by user and host, because groups can be
    /// large.
    private mutating func describable(_ names: [ByteString], matching text: ByteString, by rights: Rights)
        -> [ByteString]
    {
        if filtered.stamp != catalog.stamp { filtered = (catalog.stamp, [:]) }
        let key = [text, rights.client.user, rights.client.host, ByteString(rights.client.listener.name)]
        if let known = filtered.names[key] { return known }
        let allowed = names.filter { rights.allow(.describe, .topic, $0) }
        filtered.names[key] = allowed
        return allowed
    }

    /// Matching topics; nil if this node cannot compile the pattern. A comparison that exceeds the step limit counts as
    /// no match.
    private mutating func names(matching text: ByteString) -> [ByteString]? {
        guard var found = matches[text] ?? compile(text) else { return nil }
        update(&found) { _ in catalog.countPatternFailure() }
        matches[text] = found
        return found.names
    }

    /// Compiles a pattern that an earlier leader has accepted; nil if the pattern library on this node refuses it.
    private func compile(_ text: ByteString) -> Matches? {
        do throws(NamePatternError) { return Matches(pattern: try NamePattern(text.description)) } catch {
            catalog.countPatternFailure()
            return nil
        }
    }

    /// Updates the matches after topics were created or deleted. Calls `failed` for each topic whose comparison fails.
    private func update<Thrown: Error>(
        _ found: inout Matches, _ failed: (NamePatternError) throws(Thrown) -> Void
    ) throws(Thrown) {
        let stamp = catalog.stamp.directory
        if found.stamp == stamp { return }
        var names = Set(found.names.filter { catalog.find($0) != nil })
        while found.next < stamp.numbers {
            defer { found.next += 1 }
            guard let name = catalog.name(ofTopic: found.next) else { continue }
            do throws(NamePatternError) {
                // As in Kafka, patterns do not match internal topics.
                if !InternalTopics.contains(name), try found.pattern.matches(name.description) { names.insert(name) }
            } catch {
                try failed(error)
            }
        }
        found.names = names.sorted()
        found.stamp = stamp
    }

    /// Removes the patterns that none of `members` uses, and the rights of members that have left.
    mutating func retain(_ members: [ConsumerMember]) {
        if matches.isEmpty { return }
        filtered.names = [:]
        let ids = Set(members.map(\.id))
        rights = rights.filter { ids.contains($0.key) }
        let used = Set(members.compactMap(\.pattern))
        matches = matches.filter { used.contains($0.key) }
    }
}

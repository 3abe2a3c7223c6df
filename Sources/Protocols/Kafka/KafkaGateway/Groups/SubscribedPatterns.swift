import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire

/// Topics that the patterns of a group's members match. The log does not have them, so a new leader learns them from
/// heartbeats.
struct SubscribedPatterns {
    private let catalog: TopicCatalog
    /// Matches by `key(of:)`.
    private var matches: [ByteString: TopicMatches] = [:]

    init(_ catalog: TopicCatalog) { self.catalog = catalog }

    /// Members with the same pattern have the same topics, unless their permissions can differ. Nil without a pattern.
    private func key(of member: ConsumerMember) -> ByteString? {
        member.pattern.map { catalog.checksPermissions ? member.id : $0 }
    }

    private func find(_ member: ConsumerMember) -> TopicMatches? {
        key(of: member).flatMap { matches[$0] }.flatMap { $0.text == member.pattern ? $0 : nil }
    }

    func all(of members: [ConsumerMember]) -> [TopicMatches] {
        matches.isEmpty ? [] : members.compactMap(find).uniqued(by: ObjectIdentifier.init)
    }

    /// Records the matches of a member. Returns true if they are not those recorded before.
    mutating func record(_ new: TopicMatches, of member: ConsumerMember) -> Bool {
        guard let key = key(of: member) else { return false }
        return matches.updateValue(new, forKey: key) !== new
    }

    /// Sorted names of the topics that `member` reads. Some of them may not exist.
    func topics(of member: ConsumerMember) -> [ByteString] {
        if member.pattern == nil { return member.topics }
        // The member keeps its topics until its matches are known.
        let names = find(member)?.names ?? catalog.named(member.target).map(\.name).sorted()
        if member.topics.isEmpty { return names }
        return (names + member.topics).sorted().reduce(into: []) { if $0.last != $1 { $0.append($1) } }
    }

    /// Number of topics that `member` names, plus those that its pattern is known to match.
    func topicCount(of member: ConsumerMember) -> Int { member.topics.count + (find(member)?.names?.count ?? 0) }

    /// Removes the matches that none of `members` uses.
    mutating func retain(_ members: [ConsumerMember]) {
        if matches.isEmpty { return }
        let used = Set(members.compactMap(key(of:)))
        matches = matches.filter { used.contains($0.key) }
    }
}

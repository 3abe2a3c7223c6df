import HoldfastBytes
import HoldfastClient

/// A group of the source, with its offsets in the imported topics.
struct SourceGroup: Equatable {
    let name: String
    let isSelected: Bool
    /// Such as "consumer", "share" (KIP-932) or "streams" (KIP-1071).
    let protocolType: String
    /// False if the source says that the group has no members.
    let mayHaveMembers: Bool
    var offsets: [TopicPartition: GroupOffset] = [:]
    /// Whether an open transaction is about to change one of its offsets (KIP-447).
    var isUnstable = false
    /// Warnings that apply if these offsets are copied.
    var warnings: [String] = []

    var isShared: Bool { protocolType == "share" }
}

extension GroupListing {
    fileprivate var mayHaveMembers: Bool { !["Empty", "Dead"].contains(state) }
}

extension Importer {
    /// Throws if the source's list of groups may be incomplete, because a coordinator is missing.
    func requireCoordinators() throws {
        if let probe = try settings.groups.probes().first { try source.requireCoordinators(ofGroupsLike: probe.name) }
    }

    /// Reads all groups of the source, with their offsets in the topics `names`.
    /// - Parameter keys: partitions in which to look for unstable offsets. Kafka reports a group's first offset as
    ///   unstable only if the request names the partition.
    func readGroups(ofTopics names: Set<String>, stableIn keys: [TopicPartition]? = nil) throws -> [SourceGroup] {
        var groups = try source.groups().map {
            SourceGroup(
                name: $0.name, isSelected: try settings.groups.contains($0.name), protocolType: $0.protocolType,
                mayHaveMembers: $0.mayHaveMembers)
        }
        // The source may not list a group that the user has named.
        groups += Set(try settings.groups.plainNames()).subtracting(groups.map(\.name)).sorted().map {
            SourceGroup(name: $0, isSelected: true, protocolType: "", mayHaveMembers: false)
        }
        let results = try source.offsets(of: groups.map { ($0.name, $0.isShared) }, stableIn: keys)
        for (position, result) in results.enumerated() {
            do throws(HoldfastError) {
                let found = try result.get()
                groups[position].offsets = found.offsets.filter { names.contains($0.key.topic) }
                groups[position].isUnstable = found.unstable.contains { names.contains($0.topic) }
            } catch {
                guard groups[position].isSelected else { continue }
                if error.isRetriable { throw error }
                fail("group '\(groups[position].name)': \(error)")
            }
        }
        return groups
    }

    /// Kafka stores a share group's start offset before it passes the acknowledged records, so it is usually behind.
    /// The lag says how many later records are finished, but not which. They can be skipped only if all are finished.
    /// - Parameter ends: ends of the source's partitions, which must not have changed since the groups were read.
    func skippingFinishedRecords(of groups: [SourceGroup], ends: [TopicPartition: Int64]) throws -> [SourceGroup] {
        let undecided = groups.filter { $0.offsets.values.contains(where: \.isUnknown) }
        let groupSettings = try source.settings(ofShareGroups: undecided.map(\.name))
        return groups.map { original in
            var group = original
            var repeated: Int64 = 0
            var unknown: [TopicPartition] = []
            for (key, position) in original.offsets {
                let end = max(ends[key] ?? 0, position.offset)
                let skipsAll = position.isUnknown && groupSettings[group.name]?.startsAtEnd == true
                if position.isUnknown, end > 0, !skipsAll { unknown.append(key) }
                if position.lag == 0 || skipsAll { group.offsets[key]?.offset = end }
                if position.lag > 0 { repeated += max(end - position.offset - position.lag, 0) }
            }
            if repeated > 0 {
                group.warnings.append(
                    "gets up to \(repeated) records again that it has finished in the source; to avoid that, let it "
                        + "work off its backlog before the cutover")
            }
            if !unknown.isEmpty {
                group.warnings.append(
                    "has no start offset in \(unknown.sorted().map(\.name).summary), and gets all records there; "
                        + "'holdfast group reset-offsets' skips them")
            }
            return group
        }
    }

    enum OffsetCopy {
        /// An offset only moves forward, and not beyond the copied records.
        case following
        /// An offset gets the source's value.
        case cutover
        /// The topics are in use. Only a group that has not committed in them gets the source's values.
        case afterCutover
    }

    /// Sets the offsets of the groups in the destination. Returns the number of groups that it has moved.
    @discardableResult
    func copyOffsets(of all: [SourceGroup], _ kind: OffsetCopy) throws -> Int {
        let groups = all.filter { !$0.offsets.isEmpty }
        areGroupsBehind = false
        if groups.isEmpty { return 0 }
        let listings = Dictionary(try destination.groups().map { ($0.name, $0) }) { first, _ in first }
        let names = groups.map { (name: settings.prefix + $0.name, isShared: $0.isShared) }
        let stored = try destination.offsets(of: names, showsCopies: true)
        var changes: [(group: ImportCluster.GroupName, offsets: [TopicPartition: GroupOffset])] = []
        for (position, group) in groups.enumerated() {
            if kind == .following, listings[names[position].name]?.mayHaveMembers == true { continue }
            do throws(HoldfastError) {
                let offsets = try self.changes(of: group, from: try stored[position].get(), kind)
                for text in group.warnings where kind == .cutover || !offsets.isEmpty {
                    onEvent(.warning("share group '\(group.name)' \(text)"))
                }
                // One request resets a share group in a whole topic.
                let parts = group.isShared ? offsets.keys.sorted().runs(by: \.topic) : offsets.keys.sorted().parts
                for part in parts {
                    changes.append(
                        (
                            names[position],
                            Dictionary(uniqueKeysWithValues: part.compactMap { key in offsets[key].map { (key, $0) } })
                        ))
                }
            } catch {
                if error.isRetriable { throw error }
                fail("group '\(group.name)': \(error)")
            }
        }
        for case (let change, let error?) in zip(changes, try destination.setOffsets(changes)) {
            if error.isRetriable { throw error }
            let name = sourceName(ofCopy: change.group.name) ?? ""
            if !error.isAboutMembers {
                fail("group '\(name)': \(error)")
            } else if kind != .following {
                fail("group '\(name)' has members in Holdfast, so its offsets cannot be set; stop them")
            }
        }
        return Set(changes.map(\.group.name)).count
    }

    /// The offsets to set, by their partitions in the destination. Throws if only the user can decide.
    private func changes(of group: SourceGroup, from stored: GroupOffsets, _ kind: OffsetCopy) throws(HoldfastError)
        -> [TopicPartition: GroupOffset]
    {
        // An operator's reset of a share group looks like the import's.
        let copied = group.isShared ? [] : stored.copied
        let isInUse = stored.offsets.contains { key, position in
            !position.isUnknown && !copied.contains(key)
                && sourceName(ofCopy: key.topic).flatMap { finishedTopics[$0] } != nil
        }
        var changes: [TopicPartition: GroupOffset] = [:]
        var conflicts: [(key: TopicPartition, here: Int64?, source: Int64?)] = []
        for (key, var wanted) in group.offsets.sorted(by: { $0.key < $1.key }) {
            let copyKey = settings.copyKey(of: key)
            let old = stored.offsets[copyKey].flatMap { $0.isUnknown ? nil : $0 }
            let isEqual = old?.offset == wanted.offset && old?.metadata == wanted.metadata
            let partition = topics[key.topic]?.partitions.dropFirst(max(Int(key.partition), 0)).first
            switch kind {
            case .following:
                guard let end = partition?.copiedEnd else { continue }
                // A consumer that starts beyond the end would reset its position, and could skip records.
                if wanted.offset > end, end < partition?.source?.end ?? .max { areGroupsBehind = true }
                wanted.offset = min(wanted.offset, end)
                if end == 0 || old?.offset ?? -1 >= wanted.offset { continue }
            case .cutover:
                guard !isEqual, let start = partition?.copiedStart else { continue }
                // The consumers may have migrated early, or may only have tested the copy.
                if let old, old.offset > max(wanted.offset, start), !stored.copied.contains(copyKey) {
                    conflicts.append((key, old.offset, wanted.offset))
                }
            case .afterCutover:
                if isEqual || isInUse && old?.offset ?? -1 >= wanted.offset { continue }
                if isInUse { conflicts.append((key, old?.offset, wanted.offset)) }
            }
            changes[copyKey] = wanted
        }
        for partition in kind == .cutover ? partitions : [] where group.offsets[partition.key] == nil {
            guard let here = stored.offsets[partition.copyKey]?.offset, here > max(partition.copiedStart, 0),
                !stored.copied.contains(partition.copyKey)
            else { continue }
            conflicts.append((partition.key, here, nil))
        }
        if conflicts.isEmpty { return changes }
        throw HoldfastError(.refused, Self.text(of: conflicts, group: group.name))
    }

    private static func text(of conflicts: [(key: TopicPartition, here: Int64?, source: Int64?)], group: String)
        -> String
    {
        func shown(_ offset: Int64?) -> String { offset.map(String.init) ?? "none" }
        let places = conflicts.map {
            "\($0.key.name) (\(shown($0.here)) in Holdfast, \(shown($0.source)) in the source)"
        }
        let (key, _, offset) = conflicts[0]
        let target = "--topic \(key.topic) --partition \(key.partition) --to \(offset.map { "\($0)" } ?? "earliest")"
        return "it has committed in Holdfast, and its offsets differ in \(places.summary). To keep Holdfast's, add "
            + "--exclude-groups '\(group)'. To take the source's, reset each partition, as in "
            + "'holdfast group reset-offsets \(group) \(target)', and run this command again"
    }

    /// Removes the copied offsets that the source has deleted since, so that their groups start as they would there.
    /// After the cutover, they may just have expired there, so only the user can decide.
    func removeStaleOffsets(beside groups: [SourceGroup], isAfterCutover: Bool = false) throws {
        let names = isAfterCutover ? Set(finishedTopics.keys) : Set(topics.keys)
        let originals = Dictionary(groups.map { ($0.name, $0.offsets) }) { first, _ in first }
        let copies = try destination.groups().filter {
            try sourceName(ofCopy: $0.name).map(settings.groups.contains) == true
        }.map { (name: $0.name, isShared: $0.protocolType == "share") }
        var removals: [(group: String, keys: [TopicPartition])] = []
        for (copy, result) in zip(copies, try destination.offsets(of: copies, showsCopies: true)) {
            let name = sourceName(ofCopy: copy.name) ?? ""
            if let error = result.error, !error.isRetriable {
                fail("group '\(name)': \(error)")
                continue
            }
            let found = try result.get()
            let extra = found.offsets.keys.sorted().filter { key in
                guard let topic = sourceName(ofCopy: key.topic), names.contains(topic) else { return false }
                return found.offsets[key]?.isUnknown == false
                    && originals[name]?[TopicPartition(topic: topic, partition: key.partition)] == nil
            }
            let stale = extra.filter(found.copied.contains)
            if isAfterCutover {
                let isInUse = found.offsets.contains { !$0.value.isUnknown && !found.copied.contains($0.key) }
                if !stale.isEmpty, !isInUse { failAsStale(copy.name, stale, cause: "") }
                continue
            }
            if case let own = extra.filter({ !found.copied.contains($0) }), !own.isEmpty {
                let text = "group '\(name)' has read only in Holdfast, and goes on there: \(own.map(\.name).summary)"
                onEvent(.warning(text + ". If it must start elsewhere, run 'holdfast group reset-offsets'"))
            }
            if !copy.isShared {
                removals += stale.parts.map { (copy.name, $0) }
            } else if !stale.isEmpty {
                // An operator's reset of a share group looks like the import's.
                failAsStale(copy.name, stale, cause: "")
            }
        }
        for case (let removal, let error?) in zip(removals, try destination.removeOffsets(removals)) {
            if error.isRetriable { throw error }
            failAsStale(removal.group, removal.keys, cause: " (\(error))")
        }
    }

    private func failAsStale(_ copy: String, _ keys: [TopicPartition], cause: String) {
        let name = sourceName(ofCopy: copy) ?? ""
        fail(
            "group '\(name)' has offsets in \(keys.map(\.name).summary) that the source does not have\(cause). Run "
                + "'holdfast group delete \(copy)', or keep them with --exclude-groups '\(name)'")
    }
}

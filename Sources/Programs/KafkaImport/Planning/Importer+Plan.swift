import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

extension Importer {
    /// Reads both sides, and says what would be copied. What cannot be copied is added to `failures`.
    /// - Parameter isDryRun: also tries what a real run would find out only when it copies.
    package func plan(isDryRun: Bool = false) throws -> ImportPlan {
        let creations = try create(try survey().creations, validateOnly: true)
        try requireReadyTopics()
        try checkFinishedTopics()
        // The destination checks its level and all permissions of the import, as it does for a new topic.
        let probe = [KafkaConfigSetting(name: ImportMark.failureName, value: "none")]
        for (topic, result) in zip(
            sortedTopics, try configure(sortedTopics.map { ($0.copy.name, probe) }, validateOnly: true))
        where result.errorCode.isError {
            fail(topic: topic.name, Self.refusal("to go on with it", result))
        }
        let resumed = sortedTopics.map {
            PlannedTopic(name: $0.name, partitions: $0.partitions.count, settings: $0.settings, isResumed: true)
        }
        let new = creations.map {
            PlannedTopic(name: $0.name, partitions: $0.partitions, settings: $0.source, skipped: $0.settings.skipped)
        }
        var planned = (resumed + new).sorted { $0.name < $1.name }
        let disks = Result { try source.disks() }
        if let error = disks.failure, !(error is HoldfastError) { throw error }
        let sizes = disks.value?.topicBytes ?? [:]
        try checkVisibility(storedTopics: sizes.keys.sorted())
        if isDryRun, failures.isEmpty { try requireCoordinators() }
        let groups = try readGroups(ofTopics: Set(planned.map(\.name) + finishedTopics.keys)).filter {
            !$0.offsets.isEmpty
        }
        for name in try settings.groups.plainNames()
        where !groups.contains(where: { NameSelection.isMatch($0.name, name) }) {
            onEvent(.warning("the source has no group '\(name)' with offsets in these topics"))
        }
        if isDryRun { try rehearse(planned, groups.filter(\.isSelected)) }
        planned.removeAll { failedTopics.contains($0.name) }

        var plan = ImportPlan(sourceID: source.engine.clusterID ?? "", finishedTopics: finishedTopics.keys.sorted())
        plan.topics = planned.map {
            .init(name: $0.name, partitions: $0.partitions, isResumed: $0.isResumed, skippedSettings: $0.skipped)
        }
        plan.groups = groups.filter(\.isSelected).map(\.name)
        plan.shareGroups = groups.filter { $0.isSelected && $0.isShared }.map(\.name)
        plan.unselectedGroups = groups.filter { !$0.isSelected }.map(\.name)
        plan.vendorTopics = vendorTopics.sorted()
        plan.changes = try changes(planned, groups.filter(\.isSelected))
        do {
            try addSizes(to: &plan, planned, reported: sizes)
        } catch let error as HoldfastError {
            plan.sizeProblem = error.description
        }
        return plan
    }

    /// Changes that the user must make, so that the applications go on.
    private func changes(_ planned: [PlannedTopic], _ groups: [SourceGroup]) throws -> [String] {
        var changes: [String] = []
        if case let streams = groups.filter({ $0.protocolType == "streams" }).map(\.name), !streams.isEmpty {
            changes.append(
                "set group.protocol=classic in the Kafka Streams applications \(streams.summary); Holdfast does not "
                    + "support group.protocol=streams")
        }
        for (name, found) in try source.settings(ofShareGroups: groups.filter(\.isShared).map(\.name)).sorted(by: {
            $0.key < $1.key
        }) {
            let own = found.all.filter { $0.value.origin == SourceSettings.setForGroup }.map { "\($0)=\($1.value)" }
            if own.isEmpty { continue }
            changes.append("run 'holdfast group configure \(name) \(own.sorted().joined(separator: " "))'")
        }
        let limit = planned.isEmpty ? .max : try maximumAppendBytes()
        if case let large = planned.filter({ $0.settings.maximumMessageBytes > limit }).map(\.name), !large.isEmpty {
            changes.append(
                "keep batches below \(limit) bytes in \(large.summary), whose max.message.bytes allows more; "
                    + "max-request-bytes raises this limit up to 32 MiB")
        }
        if case let expired = try topicsWithExpiredRecords(planned), !expired.isEmpty {
            changes.append(
                "raise retention.ms in the source if you need the records of \(expired.summary) that are older "
                    + "than that; after the cutover, Holdfast keeps only those that a copied group has yet to read")
        }
        return changes
    }

    /// Kafka keeps expired records until their whole segment has expired.
    private func topicsWithExpiredRecords(_ planned: [PlannedTopic]) throws -> [String] {
        let now = source.engine.network.wallMilliseconds
        var cutoffs: [TopicPartition: Int64] = [:]
        for topic in planned {
            guard let age = topic.settings.retentionMilliseconds, age < now else { continue }
            for key in topic.keys { cutoffs[key] = now - age }
        }
        let keys = cutoffs.keys.sorted()
        // The result is only advice, so a partition that is offline must not delay the plan.
        func lookUp(_ timestamp: (TopicPartition) -> Int64) throws -> [TopicPartition: Int64] {
            try source.askLeadersOnce("looking up an offset", about: keys) { keys in
                ListOffsetsRequest(
                    replicaId: -1,
                    topics: keys.topics { .init(partitionIndex: $0.partition, timestamp: timestamp($0)) },
                    timeoutMs: source.engine.brokerTimeout)
            } read: { (response: ListOffsetsResponse) in
                response.topics.results { _, found in
                    found.errorCode.isError ? nil : found.offset
                } index: {
                    $0.partitionIndex
                }
            }.compactMapValues { $0.value ?? nil }
        }
        let oldest = try lookUp { _ in 0 }
        let unexpired = try lookUp { cutoffs[$0] ?? 0 }
        return keys.filter { oldest[$0] ?? -1 >= 0 && unexpired[$0] ?? oldest[$0] != oldest[$0] }.runs(by: \.topic).map(
            \.[0].topic)
    }

    // MARK: Rehearsal

    /// Tries the permissions that copying needs, with requests that change nothing.
    private func rehearse(_ planned: [PlannedTopic], _ groups: [SourceGroup]) throws {
        let keys = planned.flatMap(\.keys)
        let starts = try source.offsets(of: keys, at: OffsetLookup.earliest)
        let ends = try source.offsets(of: keys, at: OffsetLookup.latest)
        let firsts = planned.compactMap(\.keys.first)
        let fetches = try source.retry(firsts) { keys in
            let places = keys.map { ($0, (offset: ends[$0] ?? 0, maximumBytes: 1)) }
            return try source.fetch(Dictionary(uniqueKeysWithValues: places), maximumBytes: 1, wait: .zero)
        }
        for key in firsts {
            if let error = fetches[key]?.error { fail(topic: key.topic, error.withReadHint) }
        }
        let copiedEnds = try destination.offsets(of: partitions.map(\.copyKey), at: OffsetLookup.latest)
        for partition in partitions {
            guard let copied = copiedEnds[partition.copyKey], copied > 0 else { continue }
            if let start = starts[partition.key], start > copied {
                _ = acceptsDeletion(of: copied..<start, in: partition)
            }
            if ends[partition.key] ?? .max < copied {
                fail(partition, Difference.truncated(before: copied).description)
            }
        }
        for (name, error) in try destination.refusals(ofCommitsBy: groups, prefix: settings.prefix) {
            fail("group '\(name)': \(error.withReadHint)")
        }
    }
}

/// A topic of the plan, which may not exist in the destination yet.
struct PlannedTopic {
    let name: String
    let partitions: Int
    let settings: SourceSettings
    var skipped: [String] = []
    var isResumed = false

    var keys: [TopicPartition] { (0..<Int32(clamping: partitions)).map { TopicPartition(topic: name, partition: $0) } }
}

extension HoldfastError {
    fileprivate var withReadHint: String {
        description + (code == .notAuthorized ? "; that needs the permission Read" : "")
    }
}

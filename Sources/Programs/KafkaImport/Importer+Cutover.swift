import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

extension Importer {
    /// What the clients of the source can change.
    private struct SourceState {
        var ends: [TopicPartition: Int64]
        var groups: [SourceGroup]
    }

    /// Performs the cutover of all selected topics: copies and verifies the rest, sets the last offsets, and opens the
    /// topics. Throws an `ImportError` and opens none if the source is in use, or if anything has failed. Call `plan`
    /// first.
    package func finish() throws -> ImportOutcome {
        try requireNoFailure()
        try prepare()
        try requireReadyTopics()
        isPrepared = true
        var outcome = ImportOutcome(groups: try revisitGroups())
        if topics.isEmpty { return outcome }
        let first = try readSource(after: nil)
        try source.pause(for: settings.quietTime)
        let state = try readSource(after: first)
        try catchUp(to: state.ends)
        let starts = try source.offsets(of: partitions.map(\.key), at: OffsetLookup.earliest)
        try deleteRecords(before: partitions.map { ($0, starts[$0.key] ?? 0) })
        try compare(starts: starts, ends: state.ends)
        try copyOffsets(of: try skippingFinishedRecords(of: state.groups, ends: state.ends), .cutover)
        try removeStaleOffsets(beside: state.groups)
        // The steps since the last look may have taken long.
        guard try survey().isEmpty, partitions.allSatisfy({ state.ends[$0.key] != nil }) else {
            throw ImportError(["the source has got new topics or partitions"])
        }
        try requireReadyTopics()
        _ = try readSource(after: state)
        try requireNoFailure()
        try copySettings()
        try requireNoFailure()
        outcome.topics = topics.count
        outcome.groups = max(outcome.groups, state.groups.count { !$0.offsets.isEmpty })
        outcome.topicsWithDeletedKeys = topicsWithDeletedKeys.sorted()
        let others = try unfinishedTopics(among: NameSelection()).map(\.name).filter {
            sourceName(ofCopy: $0).flatMap { topics[$0] } == nil
        }
        try open(at: state.ends)
        if !others.isEmpty { onEvent(.warning("these copies are not selected, and stay read-only: \(others.summary)")) }
        return outcome
    }

    private var finishedKeys: [TopicPartition] {
        finishedTopics.sorted { $0.key < $1.key }.flatMap { name, topic in
            (0..<Int32(topic.partitions)).map { TopicPartition(topic: name, partition: $0) }
        }
    }

    /// Fails the topics whose source has got records since their cutover. Returns the ends of the partitions.
    @discardableResult
    func checkFinishedTopics() throws -> [TopicPartition: Int64] {
        let ends = try source.offsets(of: finishedKeys, at: OffsetLookup.latest)
        for run in finishedKeys.runs(by: \.topic) {
            let name = run[0].topic
            if Self.sum(of: ends, in: run) == finishedTopics[name]?.endSum { continue }
            // The source may have got more partitions.
            let known = try destination.topics()[settings.prefix + name]?.partitions.count ?? 0
            let copies = try destination.offsets(of: run.prefix(known).map(settings.copyKey), at: OffsetLookup.latest)
            let cutover = finishedTopics.removeValue(forKey: name)?.endSum ?? 0
            let remedy =
                copies.values.reduce(0, &+) == cutover
                ? "Nobody has written to the copy, so delete it with 'holdfast topic delete \(name)', and start again"
                : "Clients have written to the copy, too. Stop the source's producer, and copy its last records with "
                    + "'holdfast consume --json | holdfast produce --json'"
            let count = Self.sum(of: ends, in: run) &- cutover
            fail(topic: name, "the source has got records since the cutover (\(count) offsets). \(remedy)")
        }
        return ends
    }

    /// Brings the groups up to date in the topics of an earlier cutover. Returns the number of those that it has moved.
    private func revisitGroups() throws -> Int {
        try requireNoFailure()
        if finishedTopics.isEmpty { return 0 }
        let names = Set(finishedTopics.keys)
        // A group is missing from the list while its coordinator moves.
        let earlier = try readGroups(ofTopics: names, stableIn: finishedKeys).filter(\.isSelected)
        try source.pause(for: settings.quietTime)
        try requireCoordinators()
        let groups = try readGroups(ofTopics: names, stableIn: finishedKeys).filter(\.isSelected)
        try requireNoFailure()
        let moving = Self.movedGroups(from: earlier, to: groups).map { "group '\($0)' is still committing offsets" }
        let reasons =
            try activeMembers(of: groups, reading: names)
            + groups.filter(\.isUnstable).map { "group '\($0.name)' has offsets in an open transaction" } + moving
        if !reasons.isEmpty { throw ImportError(reasons) }
        let ends = try checkFinishedTopics()
        try requireNoFailure()
        let count = try copyOffsets(of: try skippingFinishedRecords(of: groups, ends: ends), .afterCutover)
        try removeStaleOffsets(beside: groups, isAfterCutover: true)
        try requireNoFailure()
        return count
    }

    private static func sum(of ends: [TopicPartition: Int64], in keys: [TopicPartition]) -> Int64 {
        keys.reduce(0) { $0 &+ (ends[$1] ?? 0) }
    }

    private func requireNoFailure() throws {
        if failures.isEmpty { return }
        try storeFailures()
        throw ImportError(["correct the errors above, or leave those topics and groups out of the selection"])
    }

    /// Reads the state of the source. With `earlier`, throws unless the source is idle and has not changed since.
    private func readSource(after earlier: SourceState?) throws -> SourceState {
        let keys = partitions.map(\.key)
        // A transaction is open if it has begun before the earlier look, and has not ended.
        let stable = earlier == nil ? [:] : try source.offsets(of: keys, at: OffsetLookup.latest, isCommitted: true)
        let state = SourceState(
            ends: try source.offsets(of: keys, at: OffsetLookup.latest),
            groups: try readGroups(ofTopics: Set(topics.keys), stableIn: keys).filter(\.isSelected))
        try requireNoFailure()
        guard let earlier else { return state }
        try requireCoordinators()
        let growing = keys.filter { state.ends[$0] != earlier.ends[$0] }
        var reasons = growing.runs(by: \.topic).map { run in
            "topic '\(run[0].topic)' is still growing, in partition \(run.map { "\($0.partition)" }.summary)"
        }
        reasons += try openTransactions(in: keys.filter { stable[$0] ?? 0 < earlier.ends[$0] ?? 0 })
        let members = try activeMembers(of: state.groups, reading: Set(topics.keys))
        reasons += members
        let unstable = state.groups.filter(\.isUnstable).map(\.name)
        for name in Set(unstable + Self.movedGroups(from: earlier.groups, to: state.groups)).sorted()
        where !members.contains(where: { $0.hasPrefix("group '\(name)' ") }) {
            let problem = unstable.contains(name) ? "has offsets in an open transaction" : "is still committing offsets"
            reasons.append("group '\(name)' \(problem)")
        }
        if !reasons.isEmpty { throw ImportError(reasons) }
        return state
    }

    /// Names of the groups whose offsets differ, or that only one of the readings has.
    private static func movedGroups(from earlier: [SourceGroup], to later: [SourceGroup]) -> [String] {
        let readings = [earlier, later].map { Dictionary($0.map { ($0.name, $0.offsets) }) { first, _ in first } }
        return Set(readings.flatMap(\.keys)).sorted().filter { readings[0][$0] ?? [:] != readings[1][$0] ?? [:] }
    }

    /// Describes the open transactions in the partitions. They are named as far as the source tells (KIP-664).
    private func openTransactions(in keys: [TopicPartition]) throws -> [String] {
        if keys.isEmpty { return [] }
        let producers = try source.askLeaders("describing the producers", about: keys) { keys in
            DescribeProducersRequest.with { request in
                request.topics = keys.runs(by: \.topic).map {
                    .init(name: ByteString($0[0].topic), partitions: $0.map(\.partition))
                }
            }
        } read: { (response: DescribeProducersResponse) in
            response.topics.results { _, result -> [Int64] in
                result.activeProducers.filter { $0.currentTxnStartOffset >= 0 }.map(\.producerId)
            } index: {
                $0.partitionIndex
            }
        }
        let request = ListTransactionsRequest.with { $0.stateFilters = ["Ongoing"] }
        let listings: [Result<ListTransactionsResponse, HoldfastError>] = try source.results(
            of: source.engine.metadata.brokers.keys.sorted()
        ) { source.kafka.attempt(request, at: $0, $1) }
        var names: [Int64: ByteString] = [:]
        for case .success(let response) in listings {
            for state in response.transactionStates { names[state.producerId] = state.transactionalId }
        }
        return keys.map { key in
            guard case .success(let ids)? = producers[key], !ids.isEmpty else {
                return "\(key.name) has an open transaction"
            }
            let owners = ids.map { id in names[id].map { "'\($0)'" } ?? "producer \(id)" }
            return "\(key.name) has an open transaction of \(owners.summary)"
        }
    }

    /// Copies and verifies all offsets before `ends`, and checks that what was verified earlier still stands. Throws if
    /// that makes no progress.
    private func catchUp(to ends: [TopicPartition: Int64]) throws {
        var progressedAt = source.engine.now
        for partition in partitions {
            partition.check.isStale = true
            partition.needsValidation = true
        }
        while true {
            if try verify() { progressedAt = source.engine.now }
            try requireNoFailure()
            let behind = partitions.first {
                $0.check.isStale || $0.check.isInRound || $0.doneEnd ?? -1 < ends[$0.key] ?? 0
            }
            guard let behind else { return }
            guard source.engine.now < max(progressedAt, copier.progressedAt) + source.engine.operationTimeout else {
                let cause =
                    (behind.delay ?? behind.checkDelay)?.description
                    ?? "the source sends no records at offset \(min(behind.position, behind.check.position)). If "
                    + "compaction has removed the last ones, write one more record there"
                throw HoldfastError.temporary("copying \(behind.key.name) makes no progress: \(cause)")
            }
            try source.pause(for: settings.refreshInterval / 30)
        }
    }

    /// Compares the numbers of partitions, and their first and last offsets.
    private func compare(starts: [TopicPartition: Int64], ends: [TopicPartition: Int64]) throws {
        let copies = try destination.topics()
        for topic in sortedTopics where copies[topic.copy.name]?.partitions.count != topic.partitions.count {
            fail(topic: topic.name, "Holdfast has more partitions than the source, so keys would go to other ones")
        }
        let copiedStarts = try destination.offsets(of: partitions.map(\.copyKey), at: OffsetLookup.earliest)
        let copiedEnds = try destination.offsets(of: partitions.map(\.copyKey), at: OffsetLookup.latest)
        for partition in partitions {
            let original = (starts[partition.key] ?? -1, ends[partition.key] ?? -1)
            let copy = (copiedStarts[partition.copyKey] ?? -1, copiedEnds[partition.copyKey] ?? -1)
            // A running import may have followed a deletion after `starts` was read.
            if copy.1 == original.1, try copy.0 == original.0 || copy.0 == currentStart(of: partition) { continue }
            fail(
                topic: partition.topic.name,
                "partition \(partition.key.partition) has the offsets \(original.0) to \(original.1) in the source, "
                    + "but \(copy.0) to \(copy.1) in Holdfast")
        }
        try requireNoFailure()
    }

    private func currentStart(of partition: CopiedPartition) throws -> Int64? {
        try source.offsets(of: [partition.key], at: OffsetLookup.earliest)[partition.key]
    }

    /// Copies the settings again, because the source's may have changed since the topics were created.
    private func copySettings() throws {
        let all = sortedTopics
        let originals = try source.settings(of: all.map(\.name)).values(of: all.map(\.name))
        let copies = try destination.settings(of: all.map(\.copy.name)).values(of: all.map(\.copy.name))
        var pending: [(topic: CopiedTopic, plan: TopicSettingsPlan)] = []
        for topic in all {
            let current = Dictionary((copies[topic.copy.name] ?? []).map { ($0.name, $0.value ?? "") }) { first, _ in
                first
            }
            let plan = TopicSettingsPlan(source: SourceSettings(originals[topic.name] ?? []), current: current)
            if plan.copied.contains(where: { current[$0.name] != $0.value }) { pending.append((topic, plan)) }
        }
        while !pending.isEmpty {
            let results = try configure(pending.map { ($0.topic.copy.name, $0.plan.copied) })
            for (var item, result) in zip(exchange(&pending, with: []), results) {
                if !result.errorCode.isError {
                    warn(ofSkipped: item.plan, in: item.topic.name)
                } else if result.errorCode == .invalidConfig, item.plan.skip(namedIn: result.errorMessage) {
                    pending.append(item)
                } else {
                    fail(topic: item.topic.name, Self.refusal("its settings", result))
                }
            }
        }
    }

    /// Changes settings of topics in the destination.
    func configure(_ changes: [(topic: String, settings: [KafkaConfigSetting])], validateOnly: Bool = false) throws
        -> [IncrementalAlterConfigsResponse.Resource]
    {
        let resources = changes.map { change in
            IncrementalAlterConfigsRequest.Resource(
                resourceType: 2, resourceName: ByteString(change.topic),
                configs: change.settings.map { .init(name: $0.name, operation: 0, value: $0.value) })
        }
        return try destination.callController(
            "changing the settings of topics", resources,
            request: { IncrementalAlterConfigsRequest(resources: $0, validateOnly: validateOnly) },
            outcomes: \IncrementalAlterConfigsResponse.responses)
    }

    /// Marks the topics as finished, so that producers can write to them.
    private func open(at ends: [TopicPartition: Int64]) throws {
        let all = sortedTopics
        let changes = all.map { topic in
            var mark = topic.mark
            mark.state = .finished(endSum: Self.sum(of: ends, in: topic.partitions.map(\.key)))
            return (topic.copy.name, [KafkaConfigSetting(name: ImportMark.settingName, value: mark.text)])
        }
        for (topic, result) in zip(all, try configure(changes)) {
            if result.errorCode.isError {
                fail(topic: topic.name, Self.refusal("to open it", result))
            } else {
                topics.removeValue(forKey: topic.name)?.stop()
            }
        }
        if !failures.isEmpty { throw ImportError(["some topics are still read-only; run the command again"]) }
    }
}

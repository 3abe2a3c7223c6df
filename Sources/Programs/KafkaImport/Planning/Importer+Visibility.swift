import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire

extension Importer {
    /// Fails if the source may be hiding topics or groups of the selection from this user.
    /// - Parameter storedTopics: topics from DescribeLogDirs, which needs `Describe` on the cluster, and hides nothing.
    func checkVisibility(storedTopics: [String]) throws {
        let visible = try source.topics()
        var probes = try settings.topics.probes()
        let groupProbes = try settings.groups.probes()
        let mayHide = storedTopics.isEmpty && !(probes.isEmpty && groupProbes.isEmpty)
        let denied = mayHide ? try source.deniedTopics() : ([], [])
        probes += try (denied?.prefixes ?? []).map { ($0, $0 + NameSelection.probeName) }.filter { try isWanted($0.1) }
        let known =
            try settings.topics.plainNames() + (storedTopics + (denied?.names ?? [])).filter { !$0.hasPrefix("__") }
        let named = try Set(known).sorted().filter { try visible[$0] == nil && isWanted($0) }
        let refused = try source.refusedTopics(among: Set(named + probes.map(\.name)).sorted())
        for name in named where refused.contains(name) {
            fail(topic: name, "the source does not let this user describe it; allow that, or use --exclude-topics")
        }
        for name in try settings.topics.plainNames()
        where !visible.keys.contains(where: { NameSelection.isMatch($0, name) }) {
            fail(topic: name, "the source has no such topic")
        }
        for probe in probes where refused.contains(probe.name) { failAsHidden("topics", probe.prefix) }

        if source.engine.clusterID?.split(separator: ".").contains("servicebus") == true, !groupProbes.isEmpty {
            fail("Azure Event Hubs lists no group whose consumers have stopped; name each one, as in --groups 'a|b'")
        }
        // With `Describe` on the cluster, all groups are listed.
        guard storedTopics.isEmpty else { return }
        let hidden = try source.refusedGroups(among: groupProbes.map(\.name))
        for probe in groupProbes where hidden.contains(probe.name) { failAsHidden("groups", probe.prefix) }
        if denied == nil, failures.isEmpty {
            fail(
                "the source does not let this user describe the cluster, so a deny rule may hide topics or groups. "
                    + "Allow Describe on the cluster, or name each one, as in --topics 'a|b' --groups 'c|d'")
        }
    }

    private func failAsHidden(_ kind: String, _ prefix: String) {
        let which = prefix.isEmpty ? kind : "\(kind) that begin with '\(prefix)'"
        fail(
            "the source does not let this user describe all \(which), so some may be hidden. Allow Describe on them, "
                + "or name each one, as in --\(kind) 'a|b'")
    }
}

extension ImportCluster {
    /// Returns the topics that deny rules name, or nil if the user may not describe the cluster.
    fileprivate func deniedTopics() throws -> (names: [String], prefixes: [String])? {
        let request = DescribeAclsRequest.with {
            $0.filter.resourceType = 2
            $0.filter.patternType = 1
            $0.filter.operation = 1
            $0.filter.permissionType = 2
        }
        let result = try callEach("listing the deny rules", [(.controller, request)]) {
            (response: DescribeAclsResponse) in
            if response.errorCode != .securityDisabled {
                try response.errorCode.check("listing the deny rules", response.errorMessage)
            }
        }[0]
        if result.error?.code == .notAuthorized { return nil }
        if result.error?.code == .unsupported { return ([], []) }
        let resources = try result.get().resources.filter(\.resourceName.isPossibleTopic)
        return (
            resources.filter { $0.patternType == 3 }.map(\.resourceName.description),
            resources.filter { $0.patternType == 4 }.map(\.resourceName.description)
        )
    }

    /// Returns those of the topics that the user may not describe. Kafka checks that before it looks for a topic.
    fileprivate func refusedTopics(among names: [String]) throws -> Set<String> {
        let requests = names.parts.map { part -> (KafkaClient.Target, any KafkaRequestBody) in
            (
                .controller,
                MetadataRequest(topics: part.map { .init(name: ByteString($0)) }, allowAutoTopicCreation: false)
            )
        }
        let responses = try callEach("describing topics", requests) { (_: MetadataResponse) in }
        let refused = try responses.flatMap { try $0.get().topics }.filter { $0.errorCode == .topicAuthorizationFailed }
        return Set(refused.compactMap { $0.name?.isPossibleTopic == true ? $0.name?.description : nil })
    }

    /// Returns those of the groups that the user may not describe. Any broker says so, not only the coordinator.
    fileprivate func refusedGroups(among names: [String]) throws -> [String] {
        let requests = names.map { (KafkaClient.Target.controller, DescribeGroupsRequest(groups: [ByteString($0)])) }
        let responses = try callEach("describing groups", requests) { (_: DescribeGroupsResponse) in }
        return try zip(names, responses).filter { try $1.get().groups.first?.errorCode == .groupAuthorizationFailed }
            .map(\.0)
    }
}

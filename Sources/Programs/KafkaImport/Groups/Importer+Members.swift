import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire

/// Finds the consumers that still use the source.
extension Importer {
    /// Describes each of the groups that has members which may read one of the topics `names`.
    func activeMembers(of groups: [SourceGroup], reading names: Set<String>) throws -> [String] {
        let candidates = groups.filter { $0.mayHaveMembers && !$0.isShared }
        let classic: [Result<DescribeGroupsResponse, HoldfastError>] = try source.callEach(
            "describing a group",
            candidates.map { (.group($0.name), DescribeGroupsRequest(groups: [ByteString($0.name)])) }
        ) { response in
            for group in response.groups where group.errorCode.isRetriable { try group.errorCode.check("a group") }
        }
        var reasons: [String] = []
        for (group, result) in zip(candidates, classic) {
            let found = try result.get().groups.first.required("group '\(group.name)'")
            // This request does not know the groups of newer protocols (KIP-848, KIP-1071).
            let isClassic = !found.errorCode.isError && found.groupState != "Dead"
            let members = isClassic ? found.members.map(GroupDescription.Member.init) : try members(of: group.name)
            let isAssigned = members.contains { $0.partitions.contains { names.contains($0.topic) } }
            guard isAssigned || !group.offsets.isEmpty, !members.isEmpty || !isClassic else { continue }
            reasons.append(Self.activity(of: group.name, members.map { ($0.client, $0.host) }))
        }
        return reasons + (try activeShareMembers(of: groups.filter { $0.mayHaveMembers && $0.isShared }, names))
    }

    private func activeShareMembers(of groups: [SourceGroup], _ names: Set<String>) throws -> [String] {
        let results: [Result<ShareGroupDescribeResponse, HoldfastError>] = try source.callEach(
            "describing a share group",
            groups.map { group in
                (.group(group.name), ShareGroupDescribeRequest.with { $0.groupIds = [ByteString(group.name)] })
            }
        ) { response in
            for group in response.groups where group.errorCode.isRetriable { try group.errorCode.check("a group") }
        }
        return try zip(groups, results).compactMap { group, result in
            let members = try result.get().groups.flatMap(\.members).filter { member in
                member.subscribedTopicNames.contains { $0.isPossibleTopic && names.contains($0.description) }
            }
            if members.isEmpty { return nil }
            return Self.activity(of: group.name, members.map { ("\($0.clientId)", "\($0.clientHost)") })
        }
    }

    private static func activity(of group: String, _ members: [(client: String, host: String)]) -> String {
        let names = members.map { "\($0.client) at \($0.host.drop { $0 == "/" })" }
        return "group '\(group)' has active members" + (names.isEmpty ? "" : ": \(names.summary)")
    }

    /// Members of a group with the consumer protocol; empty if the source cannot describe it as such a group.
    private func members(of group: String) throws -> [GroupDescription.Member] {
        let request = ConsumerGroupDescribeRequest.with { $0.groupIds = [ByteString(group)] }
        let result: Result<ConsumerGroupDescribeResponse, HoldfastError> = try source.callEach(
            "describing group '\(group)'", [(.group(group), request)]
        ) { response in
            for group in response.groups where group.errorCode.isRetriable { try group.errorCode.check("a group") }
        }[0]
        if case .failure(let error) = result, error.code == .unsupported { return [] }
        return try result.get().groups.flatMap(\.members).map(GroupDescription.Member.init)
    }
}

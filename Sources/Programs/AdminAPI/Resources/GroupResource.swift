import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastNode
import HoldfastOperations
import HoldfastQueues
import HoldfastReports
import HoldfastSystemIO

/// Partitions of a group and the members that read them. A worker thread builds the layout, because a group may have
/// many partitions.
private struct GroupLayout: Sendable {
    typealias Member = (id: ByteString, fields: Report<GroupMemberFields>, partitions: [PartitionKey])

    private let names: [UInt32: ByteString]
    /// Partitions of the group, sorted by topic name.
    let keys: [PartitionKey]
    private(set) var owners: [PartitionKey: ByteString] = [:]
    private(set) var members = JSONValue.null

    init(_ keys: [PartitionKey], _ members: [Member], names: [UInt32: ByteString]) {
        self.names = names
        self.keys = Set(keys).map { (names[$0.topic] ?? "", $0) }.sorted { $0 < $1 }.map { $0.1 }
        var rows: [Report<GroupMemberFields>] = []
        for member in members {
            let id = member.id.abbreviated
            for key in member.partitions { owners[key] = id }
            let texts = member.fields.document.members.map { ($0.0, $0.1.name.map { .name($0.abbreviated) } ?? $0.1) }
            let rest: Report<GroupMemberFields> = [\.id: id, \.partitions: member.partitions.map(document(for:))]
            rows.append(Report(Document(texts)) + rest)
        }
        self.members = rows.jsonValue
    }

    func document(for key: PartitionKey) -> Report<GroupPartitionFields> {
        [\.topic: names[key.topic] ?? "", \.partition: key.partition]
    }
}

/// Requests about consumer groups. Any node can list the members that the log stores; only the leader has the others.
final class GroupResource: AdminHandler {
    let context: AdminContext
    private let lags: GroupLagReader

    init(_ context: AdminContext, _ lags: GroupLagReader) {
        self.context = context
        self.lags = lags
    }

    func describe(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        expandName(in: parameters, respond, then: describeByFullName)
    }

    func delete(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        expandName(in: parameters, respond, then: deleteByFullName)
    }

    func resetOffsets(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        expandName(in: parameters, respond, then: resetOffsetsByFullName)
    }

    /// Replaces the abbreviated name of a group by the full one, and calls `handler`.
    private func expandName(
        in parameters: Parameters, _ respond: @escaping Responder, then handler: @escaping AdminRoute.Handler
    ) {
        let run = { [context] (parameters: Parameters) in
            var parameters = parameters
            respondToErrors(respond) { () throws(AdminError) in
                // Other access rules may apply to the full name.
                try PermissionCheck(parameters.caller, context)?.require(for: parameters)
                try handler(&parameters, respond)
            }
        }
        var expanded = parameters
        guard let name = expanded.take("name")?.name?.unescaped, broker.group(named: name) == nil, name.mayBeAbbreviated
        else {
            return run(parameters)
        }
        replica.compute({ [names = broker.groupNames] in names.first { $0.abbreviated == name } }) { full in
            expanded.put("name", (full ?? name).jsonValue)
            run(expanded)
        }
    }

    // MARK: Reads

    func list(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let paging = try Paging(&parameters)
        let search = try NameSearch(&parameters)
        let isByName = try parameters.choice("sort", "name", "lag") == "name"
        let caller = parameters.caller
        var only: UInt32?
        if let name = try parameters.text("topic", maximumBytes: 8000) {
            try PermissionCheck(caller, context)?.require(.describe, topic: name)
            only = try topic(named: name).number
        }
        try parameters.finish()
        let isCounted = { [self] (key: PartitionKey) in (only == nil || key.topic == only) && shows(key, to: caller) }
        lags.sortGroupNames { [self] all in
            var names: [ByteString] = []
            scans.run(all) { name in
                if search.matches(name), caller.sees(.group, name) { names.append(name) }
            } then: { [self] in
                // A group without a weight has no position in the topic that the caller has named.
                var weights = [Int64?](repeating: only == nil ? 0 : nil, count: names.count)
                scanPositions(ofGroups: isByName && only == nil ? [] : names) { [self] index, position in
                    guard isCounted(position.key) else { return }
                    let lag = isByName ? nil : lags.lag(of: position, withAge: false)
                    weights[index] = (weights[index] ?? 0) + (lag?.records ?? 0)
                } then: { [self] in
                    sendPage(of: names, weights, paging, isCounted, hasAllTopics: only == nil, to: caller, respond)
                }
            }
        }
    }

    /// Responds with one page of the groups. Their positions are summed over several turns of the event loop.
    private func sendPage(
        of names: [ByteString], _ weights: [Int64?], _ paging: Paging, _ isCounted: @escaping (PartitionKey) -> Bool,
        hasAllTopics: Bool, to caller: AdminCaller, _ respond: @escaping Responder
    ) {
        var shown: [GroupView] = []
        makePage(names.count, paging) {
            weights[$0]
        } row: { [self] position -> Report<GroupRowFields>? in
            guard let group = group(named: names[position]) else { return nil }
            shown.append(group)
            return listing(of: group) + [\.members: group.memberCount]
        } then: { [self] total, rows in
            var sums = shown.map { _ in (partitions: 0, topics: [UInt32](), lag: GroupLag.zero) }
            scanPositions(ofGroups: shown.map(\.name)) { [self] index, position in
                guard isCounted(position.key) else { return }
                sums[index].partitions += 1
                if sums[index].topics.count < 10, sums[index].topics.last != position.key.topic {
                    sums[index].topics.append(position.key.topic)
                }
                if let lag = lags.lag(of: position) { sums[index].lag = sums[index].lag + lag }
            } then: { [self] in
                var groups: [Report<GroupRowFields>] = []
                scans.run(shown.indices) { [self] index in
                    let topics = sums[index].topics.sorted().compactMap(broker.name(ofTopic:))
                    let counts: Report<GroupRowFields> = [\.partitions: sums[index].partitions, \.topics: topics]
                    let assigned = (shown[index].stored.map(members(of:)) ?? []).flatMap { $0.partitions }
                    let lag = lags.complete(
                        sums[index].lag, of: shown[index], assigned: assigned.filter(isCounted),
                        hasAllTopics: hasAllTopics)
                    groups.append(rows[index] + counts + document(lag, of: shown[index], for: caller))
                } then: { [self] in
                    send(list: [\.total: total, \.groups: groups], respond)
                }
            }
        }
    }

    private func document<Fields: GroupStateFields>(_ lag: GroupLag, of group: GroupView, for caller: AdminCaller)
        -> Report<Fields>
    {
        let counts = countsDocument(
            lag.counts, of: .group(group.name), ageMilliseconds: lag.milliseconds, isComplete: lag.isComplete,
            for: caller)
        return lag.report() + [\.counts: counts]
    }

    private func shows(_ key: PartitionKey, to caller: AdminCaller) -> Bool {
        caller.sees(.topic, broker.name(ofTopic: key.topic) ?? "")
    }

    private func describeByFullName(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        let paging = try Paging(&parameters)
        try parameters.finish()
        guard let group = group(named: name) else {
            throw AdminError(404, "not-found", "there is no group '\(name)'")
        }
        let isShown = { [self, caller = parameters.caller] in shows($0, to: caller) }
        let offsets = positions(ofGroup: name).filter { isShown($0.key) }
        let locks = broker.locks(ofGroup: name)
        let locked = locks.map { Array($0.locks).filter { isShown($0.key) } } ?? []
        let all = (group.stored.map(members(of:)) ?? []) + unloggedMembers(of: group, locked, parameters.caller)
        let members: [GroupLayout.Member] = all.map { ($0.id, $0.fields, $0.partitions.filter(isShown)) }
        let assignor = group.stored.flatMap { $0.membership?.assignor ?? $0.generation.protocolName }
        let assignment: Report<GroupFields> = [\.assignor: assignor ?? ""]
        let head: Report<GroupFields> = listing(of: group) + assignment + subscriptionSettings(ofGroup: name)
        let keys = offsets.map { $0.key } + members.flatMap { $0.partitions } + locked.map(\.key)
        var names: [UInt32: ByteString] = [:]
        var sum = GroupLag.zero
        scans.run(keys.indices) { [self] position in
            names[keys[position].topic] = broker.name(ofTopic: keys[position].topic)
            if position < offsets.count, let lag = lags.lag(of: offsets[position]) { sum = sum + lag }
        } then: { [self, caller = parameters.caller] in
            let lag = lags.complete(sum, of: group, assigned: members.flatMap { $0.partitions }, hasAllTopics: true)
            replica.compute({ [names] in GroupLayout(keys, members, names: names) }) { [self] layout in
                let progress = layout.keys[paging.rows(of: layout.keys.count)].map {
                    key -> Report<GroupPartitionFields> in
                    let readers: Report<GroupPartitionFields> = [
                        \.member: layout.owners[key], \.lockedBy: locks?.holder(of: key)?.abbreviated,
                    ]
                    return layout.document(for: key) + self.progress(of: name, at: key, counted: offsets) + readers
                }
                let rest: Report<GroupFields> = [
                    \.members: layout.members, \.total: layout.keys.count, \.progress: progress,
                ]
                send((head + document(lag, of: group, for: caller) + rest).document, respond)
            }
        }
    }

    private func progress(of group: ByteString, at key: PartitionKey, counted: [GroupPosition]) -> Report<
        GroupPartitionFields
    > {
        let position = broker.position(ofGroup: group, in: key)
        let assumed = counted.dropFirst(counted.lowerBound { $0.key < key }).prefix(1)
        let lag = (position ?? assumed.first { $0.key == key && $0.isKnown }).map { lags.lag(of: [$0]) }
        let row: Report<GroupPartitionFields> = [
            \.committed: position?.offset,
            \.end: broker.partition(key)?.endOffset ?? 0, \.lag: lag?.records, \.lagMilliseconds: lag?.milliseconds,
            \.committedAt: position?.commit?.committedAt,
        ]
        guard let shared = lag?.shared else { return row }
        return row + [\.shared: shared]
    }

    private func listing<Fields: GroupStateFields>(of group: GroupView) -> Report<Fields> {
        var kind = group.stored.map { $0.membership == nil ? $0.generation.protocolType : "consumer" } ?? ""
        var state = group.stored.flatMap { stored in firstReport { $0.state(of: stored) } }
        if let report = group.report, group.stored?.memberCount ?? 0 == 0 {
            let other = group.gateways.first.map { ByteString($0.descriptor.name) } ?? kind
            kind = group.kind?.subscriptionKind == nil ? other : "share"
            state = report.memberCount > 0 ? "Stable" : "Empty"
        }
        let head: Report<Fields> = [\.name: group.name.abbreviated, \.state: state, \.protocol: kind.abbreviated]
        return head + group.failures()
    }

    /// Members that only a gateway knows. They divide the partitions among themselves, so only their locks are known.
    private func unloggedMembers(
        of group: GroupView, _ locks: [PartitionLock], _ caller: AdminCaller
    ) -> [GroupLayout.Member] {
        let held = Dictionary(grouping: locks, by: \.client)
        return group.gateways.flatMap { $0.members(ofGroup: group.name) }.map { member in
            let subscriptions = member.subscriptions.filter { caller.sees(.topic, $0.topic) }.map {
                [\.topic: $0.topic.abbreviated, \.filter: $0.filter.abbreviated] as Report<FilterFields>
            }
            let fields: Report<GroupMemberFields> = [
                \.instance: ByteString?.none, \.client: member.id, \.host: member.host, \.mode: member.mode,
                \.subscriptions: subscriptions,
            ]
            return (member.id, fields, held[member.id]?.map(\.key) ?? [])
        }
    }

    private func members(of group: ConsumerGroup) -> [GroupLayout.Member] {
        guard let membership = group.membership else {
            return group.generation.members.map { member in
                let keys = hub.gateways.flatMap { $0.partitions(inAssignment: member.assignment) }
                let fields: Report<GroupMemberFields> = [\.instance: member.instance, \.client: member.clientID]
                return (member.id, fields + [\.host: member.clientHost], keys)
            }
        }
        return membership.members.map {
            let held = $0.held.filter { broker.hasTopic($0.topic) }
            return ($0.id, [\.instance: $0.instance, \.client: $0.clientID, \.host: $0.clientHost], held)
        }
    }

    // MARK: Changes

    /// Changes the settings for a group's subscriptions. The group need not exist yet.
    func configure(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        let changes = try parameters.stringMap("settings").map { ConfigChange(name: $0.name, value: $0.value) }
        try beginChange(parameters)
        let known = ConfigCatalog.ofSubscriptions
        for change in changes {
            guard let setting = known.definition(of: change.name) else {
                throw .badRequest("'\(change.name)' is not one of \(known.map(\.name).joined(separator: ", "))")
            }
            let error = known.refusal(of: change.name, value: change.value ?? setting.defaultValue)
            if let error { throw AdminError(.refused(error)) }
        }
        let completion = acknowledge(respond)
        let command = ConfigCommand.set(.group(name), changes: changes, replacesAll: false)
        let permissions = try parameters.caller.permissions(in: hub)
        hub.submit([.configuration(command)], for: permissions, by: parameters.caller.principal) {
            completion(OperationError($0[0]))
        }
    }

    func redrive(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        let limit = try parameters.integer("limit", in: 1...1000) ?? 1000
        try beginChange(parameters)
        guard let group = group(named: name) else { throw AdminError(404, "not-found", "there is no group '\(name)'") }
        guard let report = group.report else {
            throw .badRequest("group '\(name)' is not a RocketMQ group or a share group, so it has no dead letters")
        }
        if report.deadLetterTopic == nil { return respond(([\.moved: 0, \.left: 0] as Report<ChangeFields>).response) }
        if group.kind == .consumer, report.deadLetters > 0 {
            let message =
                "the dead letters were not moved, because Kafka consumers use or have used group '\(name)', and would "
                + "not get them; give those consumers another group, delete their offsets while this group is stopped "
                + "(kafka-consumer-groups.sh --delete-offsets), and redrive when a RocketMQ consumer has committed "
                + "again; or let a consumer read the dead-letter topic"
            throw AdminError(409, "conflict", message)
        }
        try requireRateQuota(.producerByteRate, of: parameters.caller.owner)
        hub.redrives.redrive(group: name, limit: limit, for: try parameters.caller.permissions(in: hub)) { result in
            switch result {
            case .success(let counts):
                respond(([\.moved: counts.moved, \.left: counts.left] as Report<ChangeFields>).response)
            case .failure(.refused(.entryFull)):
                let message =
                    "another redrive of the group is in progress, the group has too many unacknowledged "
                    + "messages, or the leader is overloaded"
                respond(AdminError(409, "conflict", message).response)
            case .failure(.refused(.unreadableRecords)):
                let message = "the oldest dead letter has invalid or too many headers; save it and delete its record"
                respond(AdminError(409, "conflict", message).response)
            case .failure(let error): respond(AdminError(error).response)
            }
        }
    }

    private func deleteByFullName(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        try beginChange(parameters)
        hub.offsets.deleteGroup(name, for: try parameters.caller.permissions(in: hub), completion: acknowledge(respond))
    }

    private func resetOffsetsByFullName(
        _ parameters: inout Parameters, _ respond: @escaping Responder
    ) throws(AdminError) {
        let group = try parameters.required("name")
        let name = try parameters.required("topic")
        let number = try parameters.integer("partition")
        let target = parameters.take("to")
        let time = try parameters.integer("time")
        let isDryRun = try parameters.flag("dryRun")
        guard (target == nil) != (time == nil) else { throw .badRequest("give either 'to' or 'time'") }
        try beginChange(parameters)
        let topic = try topic(named: name)
        let offsets = try partitions(number, of: topic).map { number throws(AdminError) in
            CommittedOffset(
                key: PartitionKey(topic: topic.number, partition: UInt32(number)),
                offset: try Self.offset(target ?? .string("latest"), in: topic.partitions[number], number))
        }
        if isDryRun, self.group(named: group)?.memberCount ?? 0 > 0 { throw AdminError(.refused(.groupNotEmpty)) }
        let grant = try parameters.caller.grant(.read, on: topic, in: hub)
        let commit = { [self, user = parameters.caller.principal] (offsets: [CommittedOffset]) in
            let rows = offsets.map {
                ["topic": name, "partition": $0.key.partition, "nextOffset": $0.offset] as Document
            }
            if isDryRun { return respond((["offsets": rows] as Document).response) }
            reset(
                offsets, of: group, in: topic.number, with: grant, by: user,
                acknowledge(respond, with: ["offsets": rows]))
        }
        guard let time else { return commit(offsets) }
        moveOffsets(offsets, to: Int64(time), with: grant, respond, then: commit)
    }

    /// Resets the group in one topic.
    private func reset(
        _ offsets: [CommittedOffset], of group: ByteString, in topic: UInt32, with grant: Grant, by user: Principal,
        _ completion: @escaping (OperationError?) -> Void
    ) {
        // The rules may have changed during a search by time.
        if let error = grant.refusal(.read, onTopic: topic) { return completion(.refused(error)) }
        if grant.permissions.mustRefuse(.read, .group, group) { return completion(.refused(.notAllowed(.group))) }
        // The table of commands does not accept a virtual host permission for a queue's topic.
        let permissions = grant.isByVirtualHost ? hub.authorizer.nodePermissions : grant.permissions
        hub.offsets.reset(offsets, group: group, for: permissions, by: user, completion: completion)
    }

    /// Moves each offset to the first record that is not older than `time`, if there is one.
    private func moveOffsets(
        _ offsets: [CommittedOffset], to time: Int64, with grant: Grant, _ respond: @escaping Responder,
        then completion: @escaping ([CommittedOffset]) -> Void
    ) {
        var moved = offsets
        // Partitions are searched one at a time, because each search may decompress much data.
        func search(_ index: Int) {
            guard index < moved.count else { return completion(moved) }
            let key = moved[index].key
            hub.partitions.findOffset(in: key, at: time, with: grant) { [context] result in
                switch result {
                case .success(let offset):
                    if let offset { moved[index] = CommittedOffset(key: key, offset: offset) }
                    context.loop.soon { search(index + 1) }
                case .failure(let error): respond(AdminError(error).response)
                }
            }
        }
        search(0)
    }

    private static func offset(
        _ target: JSONValue, in state: PartitionState, _ number: Int
    ) throws(AdminError) -> Int64 {
        let start = state.logStartOffset
        let end = state.endOffset
        if target.name == "earliest" { return start }
        if target.name == "latest" { return end }
        guard let offset = target.int else { throw .badRequest("'to' is neither earliest, latest nor an offset") }
        if (start...end).contains(offset) { return offset }
        throw .badRequest("partition \(number) has offsets \(start) to \(end), not \(offset)")
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSystemIO

// Peers of this node, and the requests of the admin port that change the membership.

extension HoldfastServer {
    private static let answerTimeout = Duration.seconds(10)

    /// Updates the links to all members with a known address. A node that has not joined yet uses the configured peers.
    func refreshPeers() {
        links.setPeers(knownMembers.compactMap { id in
            peerEndpoint(of: id).map { PeerAddress(id: id, host: $0.host, port: $0.port) }
        })
    }

    var knownMembers: [NodeID] {
        let membership = node.replica.membership.configuration.membership
        let members = (membership.voters + membership.learners).map { NodeID($0) }
        return members.isEmpty ? configuration.peers.keys.sorted() : members.sorted()
    }

    func peerEndpoint(of id: NodeID) -> Endpoint? {
        node.replica.membership.configuration.record(of: id.rawValue).peer ?? configuration.peers[id]?.endpoint
    }

    private func kafkaEndpoint(of id: NodeID) -> Endpoint? {
        node.replica.membership.advertisement(of: id).endpoint(of: KafkaListener.plain.rawValue)
    }

    func membershipChanged() {
        refreshPeers()
        logSharedAddresses()
        let configuration = node.replica.membership.configuration
        guard configuration.membership != loggedMembership else { return }
        loggedMembership = configuration.membership
        let list = { (members: [MemberID]) in
            members.isEmpty ? "none" : members.map(String.init).joined(separator: ",")
        }
        logger.info("members", [
            "voters": list(configuration.membership.voters), "learners": list(configuration.membership.learners),
            "index": node.replica.membership.configurations.lastIndex,
        ])
        logUnreachableMembers()
    }

    /// Logs members without a known address. The node continues: such a member may have been removed already.
    func logUnreachableMembers() {
        for member in knownMembers where peerEndpoint(of: member) == nil {
            logger.error("no address of a member is known; add it to --peers", ["member": member])
        }
    }

    /// Logs other nodes that advertise this node's address to clients. Their clients would connect to this node.
    private func logSharedAddresses() {
        let door = configuration.doors[0]
        let own = door.advertised
        for record in node.replica.membership.configuration.records where record.id != configuration.node.rawValue {
            guard record.advertisement.endpoint(of: door.kafka.rawValue) == own.endpoint else { continue }
            logger.error("another node tells clients the same address; set kafka-advertise on one of them", [
                "node": record.id, "address": own,
            ])
        }
    }

    /// Stops this node after it was removed from the cluster. Its clients find the other nodes.
    func leaveCluster(_ index: UInt64) {
        logger.warning(
            "this node was removed from the cluster and stops; its data directory can be deleted", ["index": index])
        beginStopping()
    }

    // MARK: Requests

    /// Handles a POST request with a JSON body: the leader carries it out, other nodes pass it on to the leader.
    func answerMembership(_ path: String, _ body: ByteSlice, _ answer: @escaping (HTTPResponse) -> Void) {
        let request: MembershipRequest
        do throws(AdminProblem) {
            request = try MembershipRequest(path: path, body: body)
        } catch {
            return answer(error.response)
        }
        if node.replica.isLeader { return carryOut(request, answer) }
        passOn(path: path, body, answer)
    }

    func passOn(path: String, _ body: ByteSlice, _ answer: @escaping (HTTPResponse) -> Void) {
        let isPassedOn = ask(node.replica.leaderID, path, body, on: .admin, within: Self.answerTimeout) {
            answer($0 ?? AdminProblem.noAnswer.response)
        }
        if !isPassedOn { answer(AdminProblem.noLeader("\(configuration.node)").response) }
    }

    /// Sends a request of the admin port to another node. Returns false if that node is not connected. `answer` gets
    /// nil if the node does not answer in time, or if its build does not know the channel.
    func ask(
        _ peer: NodeID?, _ path: String, _ body: ByteSlice, on channel: ForwardChannel, within timeout: Duration,
        _ answer: @escaping (HTTPResponse?) -> Void
    ) -> Bool {
        guard let peer else { return false }
        var writer = ByteWriter()
        writer.uint16(UInt16(path.utf8.count))
        writer.text(path)
        writer.bytes(body)
        return node.forward(writer.finish(), to: peer, on: channel, deadline: loop.now + timeout) {
            answer($0.flatMap(Self.decode))
        }
    }

    /// Answers a request that another node passed on. If this node does not lead, it refuses the request.
    func answerForwarded(_ request: ByteSlice, _ answer: @escaping (ByteSlice) -> Void) {
        Self.serve(request, answer) { path, body, relay in
            guard node.replica.isLeader else { return relay(AdminProblem.noLeader("\(configuration.node)").response) }
            if path == Self.backupIndexPath { return answerBackupIndex(relay) }
            if path == "/outcome" { return answerOutcome(body, relay) }
            if QueueRequest.handles(path) { return answerQueues(path, body, relay) }
            answerMembership(path, body, relay)
        }
    }

    /// Decodes a request that another node sent with `ask`, and encodes the response of `handler`.
    static func serve(
        _ request: ByteSlice, _ answer: @escaping (ByteSlice) -> Void,
        by handler: (_ path: String, _ body: ByteSlice, _ relay: @escaping (HTTPResponse) -> Void) -> Void
    ) {
        let relay = { (response: HTTPResponse) in
            var writer = ByteWriter()
            writer.uint16(UInt16(response.status))
            writer.bytes(response.body)
            answer(writer.finish())
        }
        do throws(DecodeError) {
            var reader = ByteReader(request)
            let path = try reader.text(Int(try reader.uint16()))
            handler(path, try reader.bytes(reader.remaining), relay)
        } catch {
            relay(AdminProblem.badRequest("\(error)").response)
        }
    }

    private static func decode(_ reply: ByteSlice) -> HTTPResponse? {
        do throws(DecodeError) {
            var reader = ByteReader(reply)
            let status = Int(try reader.uint16())
            return HTTPResponse(
                status: status, contentType: "application/json", body: try reader.bytes(reader.remaining))
        } catch {
            return nil
        }
    }

    private func carryOut(_ request: MembershipRequest, _ answer: @escaping (HTTPResponse) -> Void) {
        switch request {
        case .add(let member, let peer, let kafka):
            let owner = knownMembers.first { other in
                other != member
                    && (peerEndpoint(of: other) == peer || kafka != nil && kafkaEndpoint(of: other) == kafka)
            }
            if let owner {
                let words = "node \(owner) already has one of these addresses"
                return answer(AdminProblem(409, "address-in-use", words).response)
            }
            let listeners = kafka.map { [ListenerAddress(KafkaListener.plain.rawValue, $0)] } ?? []
            let record = MemberRecord(
                id: member.rawValue, peer: peer, advertisement: Advertisement(listeners: listeners))
            change(.addLearner(member.rawValue), of: member, record, answer)
        case .promote(let member): change(.promote(member.rawValue), of: member, nil, answer)
        case .remove(let member): change(.remove(member.rawValue), of: member, nil, answer)
        case .transfer(let target): transfer(to: target, answer)
        case .upgrade: upgrade(answer)
        }
    }

    private func change(
        _ change: MembershipChange, of member: NodeID, _ record: MemberRecord?,
        _ answer: @escaping (HTTPResponse) -> Void
    ) {
        logger.info("change of the membership requested", ["change": "\(change)"])
        node.replica.change(change, record: record, respond(about: member, answer))
    }

    /// Writes a configuration with the highest level that all members support, also if the cluster has it already.
    private func upgrade(_ answer: @escaping (HTTPResponse) -> Void) {
        do throws(UpgradeObstacle) {
            let level = try node.replica.membership.commonLevel()
            logger.info("upgrade requested", ["from": node.replica.level, "to": level])
            node.replica.change(.restate, level: level, respond(about: configuration.node, answer))
        } catch {
            answer(AdminProblem(error).response)
        }
    }

    private func respond(about member: NodeID, _ answer: @escaping (HTTPResponse) -> Void) -> (ChangeOutcome) -> Void {
        let own = configuration.node
        return { [unowned self, memberList] outcome in
            switch outcome {
            case .committed(let index):
                let document = JSONValue.object([
                    ("index", .integer(Int64(clamping: index))), ("leader", .integer(Int64(own.rawValue))),
                    ("level", .integer(Int64(node.replica.level.rawValue))),
                ])
                answer(.json(document.encoded + "\n"))
            case .refused(let refusal):
                answer(AdminProblem(refusal, node: "\(member)", members: memberList).response)
            case .unknown: answer(AdminProblem.outcomeUnknown.response)
            }
        }
    }

    private var memberList: String { knownMembers.map(\.description).joined(separator: ", ") }

    private func transfer(to target: NodeID, _ answer: @escaping (HTTPResponse) -> Void) {
        let membership = node.replica.raft.membership
        guard membership.voters.contains(target.rawValue) else {
            let isLearner = membership.learners.contains(target.rawValue)
            let problem = isLearner
                ? AdminProblem(409, "not-a-voter", "node \(target) is a learner; promote it first")
                : AdminProblem(.unknownMember, node: "\(target)", members: memberList)
            return answer(problem.response)
        }
        guard target != configuration.node else {
            return answer(AdminProblem(409, "already-leads", "node \(target) is already the leader").response)
        }
        let matched = node.replica.raft.progress(of: target.rawValue)?.matched ?? 0
        let last = node.replica.raft.lastPosition.index
        let lag = node.replica.raft.settings.promotionLag
        guard node.connectedPeers.contains(target), last - matched <= lag else {
            let refusal = ChangeRefusal.notCaughtUp(matched: matched, last: last)
            return answer(AdminProblem(refusal, node: "\(target)", members: memberList).response)
        }
        guard !node.replica.diskSpace.isLow(target) || node.replica.diskSpace.isLow(configuration.node) else {
            let words = "node \(target) is low on disk space and would hand leadership back"
            return answer(AdminProblem(409, "disk-low", words).response)
        }
        logger.info("transfer of leadership requested", ["to": target])
        switch node.replica.transferLeadership(to: target) {
        case .started: answer(.json("{\"started\":true,\"leader\":\(configuration.node)}\n", status: 202))
        case .alreadyTransferring(let other):
            answer(AdminProblem(409, "transferring", "leadership is already moving to node \(other)").response)
        case .notLeader, .notEligible: answer(AdminProblem.noLeader("\(configuration.node)").response)
        }
    }
}

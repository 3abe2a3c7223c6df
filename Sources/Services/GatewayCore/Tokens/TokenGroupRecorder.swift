import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations

/// Stores the groups of each user's latest token in the log, for work that the leader does while the user is away. No
/// login waits for that. Only groups that an access rule names are stored, so most logins write nothing.
final class TokenGroupRecorder {
    /// Number of users above which further ones are left to their next login.
    private static let maximumPending = 1_000

    private let replica: Replica
    private let proxy: LeaderProxy
    private let proposer: Proposer
    /// Groups that are not stored yet, by user.
    private var pending: [ByteString: UserGroups] = [:]
    private var isCalling = false
    /// Groups that the access rules name, and `AclTable.changedAt` at that time.
    private var named: (groups: Set<ByteString>, changedAt: UInt64) = ([], 0)

    init(replica: Replica, proxy: LeaderProxy, proposer: Proposer) {
        self.replica = replica
        self.proxy = proxy
        self.proposer = proposer
        proxy.serve(RecordGroupsCall.self) { call, _, respond in
            proposer.propose(call.users.map { .accounts(.setGroups(user: $0.name, $0.groups)) }) { outcomes in
                respond(outcomes.compactMap { OperationError($0) }.first.map { .failure($0) } ?? .success(.init()))
            }
        }
    }

    func record(_ token: VerifiedToken) {
        let rules = replica.broker.acls
        if named.changedAt != rules.changedAt {
            let principals = rules.entries.flatMap(\.rules).map(\.principal)
            named = (Set(principals.filter { $0.kind == .group }.map(\.name)), rules.changedAt)
        }
        let groups = UserGroups(token.groups.names.filter(named.groups.contains))
        guard groups != pending[token.user] ?? replica.broker.latestGroups(of: token.user),
            pending[token.user] != nil || pending.count < Self.maximumPending
        else { return }
        pending[token.user] = groups
        send()
    }

    /// Sends some of the pending users, unless a call is in flight. The hub also calls this at each tick, to retry.
    func send() {
        guard !isCalling, !pending.isEmpty else { return }
        isCalling = true
        let users = pending.sorted { $0.key < $1.key }.prefix(16).map { RecordGroupsCall.User(name: $0, groups: $1) }
        proxy.call(RecordGroupsCall(users: users), deadline: proposer.defaultDeadline) { [self] result in
            isCalling = false
            guard case .success = result else { return }
            for user in users where pending[user.name] == user.groups { pending[user.name] = nil }
        }
    }
}

/// Call that proposes `AccountCommand.setGroups`.
struct RecordGroupsCall: LeaderCall {
    struct User {
        let name: ByteString
        let groups: UserGroups
    }

    typealias Response = EmptyResponse
    static let id: CallID = 118
    static let level = ClusterLevel.first

    let users: [User]
}

extension RecordGroupsCall {
    func encode(into writer: inout ByteWriter) { writer.write(users) }

    init(from reader: inout ByteReader) throws(DecodeError) { self.init(users: try reader.read()) }
}

extension RecordGroupsCall.User: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(name, groups) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(name: try reader.read(), groups: try reader.read())
    }
}

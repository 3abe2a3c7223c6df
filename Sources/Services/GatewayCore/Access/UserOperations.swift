import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues

/// The credential that a client's password has matched.
package typealias PasswordProof = (mechanism: ScramMechanism, credential: ScramCredential)

package enum PasswordVerdict {
    case accepted(PasswordProof)
    /// The name or the password is wrong, and the leader has confirmed that.
    case refused
    /// The password does not match here, but this node may be behind.
    case unknown
}

/// Checks passwords on any node, and changes users and permissions on the leader. The caller authorizes that.
package final class UserOperations {
    /// Gets true if the user or the permission is new.
    package typealias Reply = (Result<Bool, UserError>) -> Void

    package static let staleReason = "this node has not caught up with the cluster's users and permissions yet"

    /// Whether the node has not caught up since its start. Clients wait then, because its old state may accept a
    /// password or a permission that was revoked.
    package var areStale = false
    let node: Node
    let authorizer: Authorizer
    private let proposer: Proposer
    private let proxy: LeaderProxy
    private let refusals: RefusalVerifier
    private let metrics: GatewayMetrics
    /// Queue of password comparisons. Each takes milliseconds on purpose, so that guessing is slow.
    private let passwords = FairQueue()
    /// Last accepted password of each host and user, as a keyed hash, so that further logins need no comparison.
    private var accepted: [[ByteString]: (hash: ByteSlice, proof: PasswordProof)] = [:]
    private static let maximumAccepted: Int = 10_000
    /// Users whose first SCRAM credentials are on their way to the leader.
    private var completing: Set<ByteString> = []
    /// Log index of the last proposed command that gives each user the tag `administrator`.
    private var promotions: [ByteString: UInt64] = [:]

    init(
        node: Node, authorizer: Authorizer, proposer: Proposer, proxy: LeaderProxy, refusals: RefusalVerifier,
        metrics: GatewayMetrics
    ) {
        self.node = node
        self.authorizer = authorizer
        self.proposer = proposer
        self.proxy = proxy
        self.refusals = refusals
        self.metrics = metrics
        proposer.onOwnCommands = { [unowned self] in onProposed($0) }
        proxy.serve(CompleteCredentialsCall.self) { call, _, respond in
            proposer.propose([.accounts(.completeCredentials(user: call.user, call.credentials))]) { outcomes in
                respond(OperationError(outcomes[0]).map { .failure($0) } ?? .success(EmptyResponse()))
            }
        }
    }

    package func permissions(of user: ByteString, at host: ByteString, listener: ClientListener) -> Permissions {
        let credential = node.replica.broker.passwordVersion(of: user)
        return authorizer.permissions(
            of: ClientIdentity(principal: .user(user), host: host, listener: listener, credential: credential))
    }

    /// Permissions of the user of an OAuth token.
    package func permissions(of user: ByteString, in groups: UserGroups, at host: ByteString, listener: ClientListener)
        -> Permissions
    {
        authorizer.permissions(
            of: ClientIdentity(principal: .user(user), host: host, listener: listener, credential: .token(groups)))
    }

    // MARK: Passwords

    /// Returns the proof of a password that was accepted from this host before, and is still right.
    package func cachedProof(of password: ByteSlice, of user: ByteString, from host: ByteString) -> PasswordProof? {
        if let last = accepted[[host, user]], last.hash == keyedHash(password), isCurrent(last.proof, of: user) {
            return last.proof
        }
        // After a wrong guess, the right password must wait for its check, too.
        accepted[[host, user]] = nil
        return nil
    }

    private func keyedHash(_ password: ByteSlice) -> ByteSlice {
        Digest.sha256.authenticate(password, key: authorizer.settings.mockSaltSecret)
    }

    /// Checks a password on a worker thread, unless it has a `cachedProof`. `completion` is not called once the client
    /// `isAbandoned`. The first match with an imported hash gives the user SCRAM credentials.
    package func check(
        _ password: ByteSlice, of user: ByteString, from host: ByteString, isAbandoned: @escaping () -> Bool,
        _ completion: @escaping (PasswordVerdict) -> Void
    ) {
        let (mechanism, stored) = credential(of: user, nil)
        let hash = stored.isPending ? node.replica.broker.accounts[user]?.hash : nil
        // Most exports contain RabbitMQ's default administrator, which is safe only because it is limited to loopback.
        let isDefault = hash != nil && user == "guest" && password == ByteSlice(utf8: "guest")
        let isBarred = isDefault && !ClientIdentity.isLoopback(host)
        if hash == nil || isDefault, let proof = cachedProof(of: password, of: user, from: host) {
            return completion(.accepted(proof))
        }
        let compare = { @Sendable () -> [PasswordProof] in
            // A wrong password takes the same time for all users, with or without a hash.
            guard !isBarred, hash?.matches(password) == true else {
                return stored.matches(password, mechanism) ? [(mechanism, stored)] : []
            }
            return ScramMechanism.allCases.map { ($0, stored.derived(from: password, $0)) }
        }
        passwords.add(host: host, client: user, isDropped: isAbandoned) { [unowned self] done in
            node.replica.compute(compare) { [self] proofs in
                defer { done() }
                if isAbandoned() { return }
                if let proof = proofs.first(where: { isCurrent($0, of: user) }) {
                    if hash != nil, !isDefault { store(proofs.map(\.credential), of: user) }
                    if accepted.count >= Self.maximumAccepted { accepted = [:] }
                    accepted[[host, user]] = (keyedHash(password), proof)
                    return completion(.accepted(proof))
                }
                refusals.verify(basedOn: refusals.version) { [unowned self] verdict in
                    if isAbandoned() { return }
                    // The user's credential has changed during the check, perhaps to this password. Check again.
                    if verdict != .unknown, !proofs.isEmpty || credential(of: user, nil).credential != stored {
                        return check(password, of: user, from: host, isAbandoned: isAbandoned, completion)
                    }
                    metrics.failedAuthentications += 1
                    completion(verdict == .unknown ? .unknown : .refused)
                }
            }
        }
    }

    /// Whether the user still exists, and has the password that has led to `proof`.
    package func isCurrent(_ proof: PasswordProof, of user: ByteString) -> Bool {
        guard let stored = node.replica.broker.users.credential(of: user, proof.mechanism) else { return false }
        return stored == proof.credential || stored.isPending && stored.salt == proof.credential.salt
    }

    /// Sends new credentials to the leader. After a failure they stay pending, and the next login tries again.
    private func store(_ credentials: [ScramCredential], of user: ByteString) {
        guard completing.insert(user).inserted else { return }
        let call = CompleteCredentialsCall(user: user, credentials: credentials)
        proxy.call(call, deadline: proposer.defaultDeadline) { [self] _ in completing.remove(user) }
    }

    // MARK: Administrators

    /// Whether a Kafka client may be able to create users and rules, though nobody has given it that permission. Only
    /// the tag `administrator` then proves that the operator trusts a user.
    package var areOpenToClients: Bool { !authorizer.settings.isEnforced || authorizer.settings.allowsWithoutACL }

    /// Whether the user has the tag `administrator`, or gets it before a command that the leader proposes now.
    package func isOrBecomesAdministrator(_ user: ByteString) -> Bool {
        node.replica.broker.accounts.hasTag("administrator", user: user)
            || promotions[user] ?? 0 > node.replica.appliedIndex
    }

    private func onProposed(_ commands: [Command]) {
        for case .accounts(.set(let user, let tags?, _, _)) in commands where tags.contains("administrator") {
            promotions = promotions.filter { $0.value > node.replica.appliedIndex }
            promotions[user] = node.replica.leader?.tailIndex
        }
    }

    // MARK: Changes

    package func set(_ user: UserDefinition, _ reply: @escaping Reply) {
        change(reply) { [self] () throws(UserError) in
            try user.validate()
            let isNew = !node.replica.broker.users.contains(user.name)
            if isNew { try requireRoom(forUsers: 1) }
            return (command(for: user), isNew)
        }
    }

    package func delete(user: ByteString, _ reply: @escaping Reply) {
        change(reply) { [self] () throws(UserError) in
            guard node.replica.broker.users.contains(user) else { throw .unknownUser(user) }
            return (.delete(user: user), false)
        }
    }

    package func set(_ permission: VirtualHostPermission, _ reply: @escaping Reply) {
        change(reply) { [self] () throws(UserError) in
            let user = permission.user
            let host = permission.host
            guard host.count <= 255, node.replica.hasVirtualHost(host) else { throw .unknownVirtualHost(host) }
            guard node.replica.broker.users.contains(user) || isGuest(user) else { throw .unknownUser(user) }
            try permission.validate()
            return (.setPermission(permission), node.replica.broker.accounts.permission(of: user, in: host) == nil)
        }
    }

    /// Whether `user` is RabbitMQ's `guest`, while everybody has all permissions. Test set-ups grant it some, although
    /// it is no user here. Such a permission is not stored.
    package func isGuest(_ user: ByteString) -> Bool {
        user == "guest" && !authorizer.settings.isEnforced && !node.replica.broker.users.contains(user)
    }

    package func deletePermission(of user: ByteString, in host: ByteString, _ reply: @escaping Reply) {
        change(reply) { [self] () throws(UserError) in
            if user.hasPrefix("User:"), !node.replica.broker.users.contains(user) { throw .unknownUser(user) }
            guard node.replica.broker.accounts.permission(of: user, in: host) != nil else { throw .noPermission }
            return (.deletePermission(user: user, host: host), false)
        }
    }

    package func requireRoom(forUsers count: Int) throws(UserError) {
        let limit = authorizer.settings.maximumUsers
        let each = ScramMechanism.allCases.count
        if node.replica.broker.users.entries.count + each * count <= each * limit { return }
        let error = BrokerError.tooMany("users", limit: limit)
        node.replica.quotas.refusals.count(causeOf: error)
        throw .failed(.refused(error))
    }

    /// The command that sets a valid user. It has no salt if the password stays, so the user's SCRAM keys stay, too.
    package func command(for user: UserDefinition) -> AccountCommand {
        let old = node.replica.broker.accounts[user.name]?.hash
        let hash: PasswordHash? =
            switch user.password {
            case .keep, .none: nil
            case .hash(let hash): hash
            case .text(let text): old?.matches(text) == true ? old : PasswordHash(.sha256, of: text, salt: newSalt())
            }
        let stays = user.password == .keep ? node.replica.broker.users.contains(user.name) : hash != nil && hash == old
        return .set(user: user.name, tags: user.tags, salt: stays ? nil : newSalt(), hash: stays ? nil : hash)
    }

    private func newSalt() -> ByteSlice {
        var writer = ByteWriter()
        for _ in 0..<3 { writer.uint64(node.entropy.next()) }
        return writer.finish()
    }

    private func change(_ reply: @escaping Reply, _ plan: @escaping () throws(UserError) -> (AccountCommand, Bool)) {
        node.replica.readBarrier { [unowned proposer] isCurrent in
            do throws(UserError) {
                guard isCurrent else { throw .failed(.notLeader) }
                let (command, isNew) = try plan()
                proposer.propose([.accounts(command)]) { outcomes in
                    reply(OperationError(outcomes[0]).map { .failure(.failed($0)) } ?? .success(isNew))
                }
            } catch {
                reply(.failure(error))
            }
        }
    }
}

/// Call that proposes `AccountCommand.completeCredentials`.
struct CompleteCredentialsCall: LeaderCall {
    typealias Response = EmptyResponse
    static let id: CallID = 110
    static let level = ClusterLevel.first

    let user: ByteString
    let credentials: [ScramCredential]
}

extension CompleteCredentialsCall {
    func encode(into writer: inout ByteWriter) { writer.write(user, credentials) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(user: try reader.read(), credentials: try reader.read())
    }
}

import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// The provider's keys over time, and the permissions of a token's user.
struct TokenLoginTests {
    private let access: AccessCluster
    private let verifier = TokenVerifier(
        issuer: ByteString(SigningKey.issuer), audience: ByteString(SigningKey.audience))
    private var hub: GatewayHub { access.hub }
    private var expiry: Int64 { hub.agreedMilliseconds + 600_000 }

    init() throws { access = try AccessCluster() }

    private func start(_ document: ByteSlice?, saved: FetchedKeys? = nil) -> SimulatedProvider {
        defer { run(seconds: 1) }
        return SimulatedProvider(document, for: hub, verifier, saved: saved)
    }

    private func run(seconds: Int) {
        access.nodes.cluster.run(milliseconds: seconds.converted(from: .seconds, to: .milliseconds))
    }

    private func send(_ token: ByteString, from host: ByteString = "h", _ done: @escaping (String) -> Void) {
        hub.tokens?.check(token, from: .init(host: host, listener: "notes") { false }) {
            if case .accepted = $0 { done("accepted") } else { done("\($0)") }
        }
    }

    private func verdict(by key: SigningKey, user: String = "ann", groups: [String] = []) throws -> String {
        try access.result { send(key.token(user, groups: groups, expiry: expiry), $0) }
    }

    @Test func aNewKeyIsFetchedAndARemovedOneIsRefused() throws {
        let provider = start(SigningKey.set(.first))
        #expect(try verdict(by: .first) == "accepted" && provider.fetchCount == 1)
        provider.document = SigningKey.set(.second)
        #expect(try verdict(by: .second) == "accepted" && provider.fetchCount == 2)
        #expect(try verdict(by: .first) == "refused")
    }

    @Test func aFetchThatBeganEarlierRefusesNoToken() {
        let provider = start(SigningKey.set(.first))
        provider.isSlow = true
        var verdicts: [String] = []
        send(SigningKey.rsa.token(expiry: expiry)) { verdicts.append($0) }
        run(seconds: 2)
        (provider.document, provider.isSlow) = (SigningKey.set(.second), false)
        send(SigningKey.second.token(expiry: expiry)) { verdicts.append($0) }
        run(seconds: 1)
        provider.respond()
        run(seconds: 3)
        #expect(verdicts == ["refused", "accepted"])
    }

    @Test func anOutageFailsOnlyLoginsWithUnknownKeys() throws {
        let provider = start(SigningKey.set(.first))
        provider.document = nil
        #expect(try verdict(by: .second) == "unknown" && verdict(by: .first) == "accepted")
        #expect(hub.tokens?.keys.problem != nil)
        provider.document = SigningKey.set(.second)
        run(seconds: 3)
        #expect(hub.tokens?.keys.problem == nil)
        provider.isSlow = true
        var verdicts: [String] = []
        send(SigningKey.first.token(expiry: expiry)) { verdicts.append($0) }
        run(seconds: 8)
        #expect(verdicts == ["unknown"])
    }

    @Test func savedKeysLastUntilTheirMaximumAge() throws {
        let age = ProviderKeys.Settings().maximumAge - .seconds(5)
        let time = hub.node.clock.wallMilliseconds - age.wholeMilliseconds
        _ = start(nil, saved: FetchedKeys(try KeySet(SigningKey.set(.first)), time: time))
        #expect(try verdict(by: .first) == "accepted")
        run(seconds: 5)
        #expect(try verdict(by: .first) == "unknown")
    }

    @Test func aFloodPassesNoOtherHostAndCausesFewFetches() {
        let provider = start(SigningKey.set(.first))
        let forged = SigningKey.second.token(expiry: expiry)
        let wrong = SigningKey(id: "first").token(expiry: expiry)
        var verdicts: [String] = []
        for _ in 0..<200 { send(wrong, from: "flood") { verdicts.append($0) } }
        send(SigningKey.first.token(expiry: expiry)) { verdicts.append($0) }
        run(seconds: 1)
        #expect(verdicts.count == 201 && verdicts.prefix(3).contains("accepted") && provider.fetchCount == 1)
        for _ in 0..<10 {
            for _ in 0..<50 { send(forged, from: "flood") { verdicts.append($0) } }
            run(seconds: 1)
        }
        run(seconds: 3)
        #expect(verdicts.count { $0 == "refused" } == 700 && provider.fetchCount <= 8)
    }

    @Test func theLogHasTheReasonAndNoPartOfTheToken() throws {
        _ = start(SigningKey.set(.first))
        var lines: [String] = []
        hub.authorizer.onAudit = { lines.append("\($0.user): \($0.details)") }
        let token = SigningKey(id: "first").token(expiry: expiry)
        #expect(try access.result { send(token, $0) } == "refused")
        #expect(lines == ["(unknown): the token was refused: its signature is wrong"])
    }

    // MARK: Permissions

    private func permissions(_ user: ByteString = "oauth:ann", in groups: ByteString...) -> Permissions {
        hub.users.permissions(of: user, in: UserGroups(groups), at: "h", listener: ClientListener(name: "notes"))
    }

    private func add(_ principal: Principal, _ permission: Permission, isDenial: Bool = false) throws {
        let rule = AclRule(principal: principal, host: "*", operation: permission.operation, isDenial: isDenial)
        try access.run(.access(.add([AclBinding(resource: permission.resource, rule: rule)])))
    }

    @Test func theRulesOfTheUserAndOfItsGroupsApply() throws {
        try add(Principal(.group, "team"), Permission(.write, .topic, "a"))
        try add(.user("oauth:ann"), Permission(.write, .topic, "b"))
        let member = permissions(in: "other", "team")
        #expect(member.allow(.write, .topic, "a") && member.allow(.write, .topic, "b"))
        #expect(!permissions().allow(.write, .topic, "a") && !access.permissions(of: "team").allow(.write, .topic, "a"))
        #expect(permissions("oauth:bob", in: "team").allowWritingSomewhere)
        #expect(!permissions("oauth:bob", in: "oauth:ann", "*").allowWritingSomewhere)
        try add(Principal(.group, "other"), Permission(.all, .topic, "*"), isDenial: true)
        #expect(!member.allow(.write, .topic, "a") && !member.allow(.write, .topic, "b"))
    }

    @Test func aTokenGetsNothingByTheNameOfAnotherUser() throws {
        let keys = try KeySet(SigningKey.set(.first))
        let token = SigningKey.first.token("root", groups: ["root", "administrator"], expiry: expiry)
        guard case .valid(let found) = verifier.verify(token, keys: keys, now: hub.agreedMilliseconds) else {
            throw TestError("the token is invalid")
        }
        try add(.user("root"), Permission(.all, .cluster))
        let own = permissions(found.user, in: "root", "administrator")
        #expect(!own.areUnlimited && !own.isAdministrator && !own.allowOpening("/"))
        #expect(throws: UserError.self) { try UserDefinition(name: found.user, password: .none, tags: nil).validate() }
    }

    @Test func oneDenyRuleLocksTheUserOut() throws {
        _ = start(SigningKey.set(.first))
        try add(.everyone, Permission(.all, .topic, "a"))
        try add(.everyone, Permission(.all, .cluster), isDenial: true)
        let ann = permissions()
        #expect(ann.allow(.write, .topic, "a"))
        try add(.user("oauth:ann"), Permission(.all, .cluster), isDenial: true)
        #expect(!ann.allow(.write, .topic, "a"))
        #expect(try verdict(by: .first) == "refused" && verdict(by: .first, user: "bob") == "accepted")
    }

    @Test func theGroupsOfTheLatestTokenCountWhileTheUserIsAway() throws {
        _ = start(SigningKey.set(.first))
        try add(Principal(.group, "admins"), Permission(.alter, .cluster))
        for (groups, stored) in [(["admins", "unused"], ["admins"]), (["unused"], [])] as [([String], [ByteString])] {
            #expect(try verdict(by: .first, groups: groups) == "accepted")
            run(seconds: 1)
            #expect(access.nodes.hubs.allSatisfy { $0.broker.latestGroups(of: "oauth:ann").names == stored })
            #expect(hub.authorizer.isAdministrator(.user("oauth:ann")) == !stored.isEmpty)
        }
        let index = hub.replica.accessIndex
        #expect(try verdict(by: .first, groups: ["unused"]) == "accepted")
        run(seconds: 1)
        #expect(hub.replica.accessIndex == index)
    }
}
